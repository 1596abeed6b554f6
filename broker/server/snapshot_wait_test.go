package server_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// heldDisk does not create snapshots while held is set.
type heldDisk struct {
	unsyncedDisk
	held *atomic.Bool
}

func (d heldDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	for filepath.Ext(filepath.Dir(name)) == ".tmp" && d.held.Load() {
		<-time.After(100 * time.Millisecond)
	}
	return d.unsyncedDisk.OpenFile(name, flag, perm)
}

func TestWaitForASnapshotIsListed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startSmallDisks(t, 3)
		leader, followers := s.Roles()
		behind := followers[0]
		behind.Stop()
		s.connect(leader)
		s.growLog(4 << 20)
		s.publish(100)
		disk := heldDisk{behind.Config.Cluster.Files.(unsyncedDisk), new(atomic.Bool)}
		disk.held.Store(true)
		defer disk.held.Store(false)
		behind.Config.Cluster.Files = disk
		behind.Restart()
		s.Await("the transfer", func() bool { return s.log.Count("sending a snapshot") > 0 })
		wait := "publishers and consumers wait for node " + behind.ID + " to install a snapshot"
		s.awaitProblem(wait, false)
		followers[1].Kill()
		s.awaitProblem(`"critical", "summary": "`+wait, true)
		disk.held.Store(false)
		s.awaitProblem(wait, false)
		s.publish(1)
	})
}
