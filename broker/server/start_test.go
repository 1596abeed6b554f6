package server_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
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
