package server_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// A disk error during startup must give the same exit status as one at run time.
func TestDiskErrorAtStartupExitsWithExitDisk(t *testing.T) {
	for _, bad := range []error{syscall.EIO, syscall.ENOSPC, syscall.EROFS} {
		t.Run(bad.Error(), func(t *testing.T) {
			disk := vfs.Faulty(vfs.OS{})
			disk.Add(vfs.Rule{Op: vfs.OpWrite, Count: -1, Err: bad})
			_, err := server.New(server.Config{Cluster: cluster.Config{Files: disk, DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
			if code := server.ExitCode(err); !errors.Is(err, bad) || code != server.ExitDisk {
				t.Errorf("status %d, %v", code, err)
			}
		})
	}
}

func TestFileSystemWithoutHardLinksIsRefused(t *testing.T) {
	for _, refusal := range []error{syscall.EPERM, syscall.ENOTSUP, syscall.ENOSYS, syscall.EXDEV} {
		disk, dir := vfs.Faulty(vfs.OS{}), t.TempDir()
		disk.Add(vfs.Rule{Op: vfs.OpLink, Count: -1, Err: refusal})
		_, err := server.New(server.Config{Cluster: cluster.Config{Files: disk, DataDir: dir,
			RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
		if server.ExitCode(err) != 78 || !strings.Contains(err.Error(), "does not support hard links") {
			t.Fatalf("%v: got status %d and error %v, want 78 and the cause", refusal, server.ExitCode(err), err)
		}
		if left, _ := filepath.Glob(filepath.Join(dir, "l[io][ng]*")); len(left) > 0 {
			t.Errorf("%v: the refused start left %v", refusal, left)
		}
	}
}

func TestRestartFreesWhatOnlyTheOlderSnapshotHolds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		disk := vfs.NewMem()
		nodes := testCluster{nodetest.Start(t, 1, func(c *server.Config) { c.Cluster.Files, c.Cluster.SnapshotBytes = disk, 256<<10 }), t}
		nodes.AwaitFeatureLevel()
		n := nodes.Nodes[0]
		linked := func() bool {
			names, _ := vfstest.Walk(disk, "data")
			return slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".bodies") })
		}
		ch := nodes.dial(n).Channel(1)
		ch.Put("", ch.Queue("q"), strings.Repeat("x", 512<<10))
		nodes.Await("a linked segment", linked)
		nodes.purgeForGood(ch)
		if err := n.Node().Snapshot(); err != nil || !linked() {
			t.Fatalf("the older snapshot should still link the segment: %v", err)
		}
		n.Stop()
		n.Restart()
		nodes.Await("the segment to be freed", func() bool { return !linked() })
	})
}
