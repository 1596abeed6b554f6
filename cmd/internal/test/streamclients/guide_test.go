package streamclients

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// startNode returns the addresses of a single node for the native protocol and the stream protocol.
func startNode(t *testing.T) (native, stream string) {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	nodes := proctest.New(t, proctest.Binary(t), 1, "--stream-addr", addresses[0], "--disk-timeout", "1m")
	must(t, nodes.Form(t.Context()))
	proctest.DialStream(t, addresses[0])
	return nodes.Servers()[0], addresses[0]
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), name, args...)
	command.Stderr = t.Output()
	out, err := command.Output()
	must(t, err)
	return string(out)
}

// runGuide runs the program of the guide as printed, apart from its address.
func runGuide(t *testing.T, address string) {
	guide, err := os.ReadFile("../../../../docs/use/streams.md")
	must(t, err)
	_, program, _ := strings.Cut(string(guide), "```go\n")
	program, _, _ = strings.Cut(program, "```")
	file := filepath.Join(t.TempDir(), "main.go")
	must(t, os.WriteFile(file, []byte(strings.Replace(program, "localhost:5552", address, 1)), 0o600))
	if got := output(t, "go", "run", file); got != "order 1\norder 2\n" {
		t.Fatalf("the program has printed %q", got)
	}
}

// The archive has the guide's messages only in its log, because its base is older.
func TestProgramOfTheGuideBeforeAndAfterARestoreFromAnArchive(t *testing.T) {
	native, address := startNode(t)
	store := t.TempDir()
	archiver := &localcluster.Process{Name: "archiver", Path: proctest.Binary(t), Dir: t.TempDir(),
		Args: []string{"archive", "run", "--servers", native, "--to", store, "--state-dir=state", "--no-encryption"}}
	must(t, archiver.Start())
	defer localcluster.Stop(archiver)
	waiting.Await(t, "a base", func() bool {
		log, _ := os.ReadFile(archiver.Log())
		return strings.Contains(string(log), "stored a base")
	})
	runGuide(t, address)
	proctest.DialStream(t, address).StoreOffset("orders", "billing", 1)
	localcluster.Stop(archiver)

	native, address = startNode(t)
	output(t, proctest.Binary(t), "restore", "--quiet", "--from", store, "--servers", native)
	env, err := dial(address)
	must(t, err)
	defer env.Close()
	expectRestoredState := func() {
		sequence, err := env.QuerySequence("shop", "orders")
		must(t, err)
		offset, err := env.QueryOffset("billing", "orders")
		must(t, err)
		stats, err := env.StreamStats("orders")
		must(t, err)
		if last, _ := stats.CommittedChunkId(); sequence != 2 || offset != 1 || last != 1 {
			t.Fatalf("got the sequence %d, the stored offset %d and the last offset %d", sequence, offset, last)
		}
	}
	expectRestoredState()
	runGuide(t, address)
	expectRestoredState()
}
