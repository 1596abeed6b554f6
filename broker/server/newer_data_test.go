package server_test

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// stoppedNodeDir returns the data directory of a node n1 that has served and then stopped.
func stoppedNodeDir(t *testing.T) string {
	node := startNodes(t, 1, nodetest.OnDisk(t.TempDir())).Leader()
	node.Stop()
	return node.Config.Cluster.DataDir
}

// readTree returns the contents of every file under dir, and "" for each directory.
func readTree(t *testing.T, dir string) map[string]string {
	tree := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		var b []byte
		if err == nil && !d.IsDir() {
			b, err = os.ReadFile(filepath.Join(dir, name))
		}
		tree[name] = string(b)
		return err
	})
	succeed(t, err)
	return tree
}

func TestNewerDataDirectoryIsRefusedAndUnchanged(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := stoppedNodeDir(t)
		_, record, _ := strings.Cut(readTree(t, dir)["identity"], "\n")
		newer := strings.Replace(record, fmt.Sprintf(`"FeatureLevel":%d`, fsm.MaxFeatureLevel()), `"FeatureLevel":99`, 1)
		if newer == record {
			t.Fatalf("the identity file does not record the level: %s", record)
		}
		sum := crc32.Checksum([]byte(newer), crc32.MakeTable(crc32.Castagnoli))
		err := os.WriteFile(filepath.Join(dir, "identity"), fmt.Appendf(nil, "warren identity 1 %08x\n%s", sum, newer), 0o644)
		succeed(t, err)
		before := readTree(t, dir)
		_, err = server.New(server.Config{Cluster: cluster.Config{DataDir: dir}})
		if err == nil || !strings.Contains(err.Error(), "feature level 99") {
			t.Errorf("got %v, want a refusal that names the level", err)
		}
		if !maps.Equal(before, readTree(t, dir)) {
			t.Error("the data directory was modified")
		}
	})
}

func TestChangedNodeIDNamesTheOneToKeep(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		_, err := server.New(server.Config{Cluster: cluster.Config{DataDir: stoppedNodeDir(t), NodeID: "other"}})
		if err == nil || !strings.Contains(err.Error(), "with --node-id n1 or without --node-id") {
			t.Errorf("got %v, want advice to keep the id", err)
		}
	})
}
