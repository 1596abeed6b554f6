package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Every handshake reads the identity, and the file is rewritten every ten seconds, so reads must
// not wait for the disk.
func TestIdentityReadsDoNotWaitForWrites(t *testing.T) {
	disk := vfs.Faulty(vfs.NewMem())
	id, _, err := openIdentity(disk, "/data", "n1")
	if err != nil {
		t.Fatal(err)
	}
	boot := [16]byte{1}
	_, _, joined := id.AdoptCluster("c1")
	_, seen := id.ObserveBoot("n2", 1, boot)
	if err := errors.Join(joined, seen); err != nil {
		t.Fatal(err)
	}
	answer, written := make(chan struct{}), make(chan error, 1)
	disk.Add(vfs.Rule{Op: vfs.OpSync, Path: "identity.tmp", Count: 1, Hang: answer})
	go func() { written <- id.Update(func(v *identityRecord) { v.Boots++ }) }()
	eventually(t, "the disk to hang", func() bool {
		if id.mu.TryLock() {
			id.mu.Unlock()
			return false
		}
		return true
	})
	read := make(chan struct{})
	go func() {
		defer close(read)
		id.Get()
		_, _, _ = id.AdoptCluster("c1")
		_, _ = id.ObserveBoot("n2", 1, boot)
	}()
	select {
	case <-read:
	case <-time.After(testTimeout):
		t.Error("reads blocked on the identity write")
	}
	close(answer)
	if err := <-written; err != nil {
		t.Error(err)
	}
	<-read
}

// A handshake can be handled after a later one from the same process has raised the known boot
// counter.
func TestBumpedBootCounterDoesNotMakePeerStale(t *testing.T) {
	n := start(t, Config{NodeID: "n1", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1})
	m, boot := Member{NodeID: "n2", Server: "n2@1", Boots: 5}, [16]byte{1}
	n.streams.recordHandshake(m, boot, 5)
	if n.streams.recordHandshake(m, boot, 6); n.streams.IsStale("n2@1") {
		t.Error("the peer is stale, want it trusted")
	}
	if n.streams.recordHandshake(m, [16]byte{2}, 6); !n.streams.IsStale("n2@1") {
		t.Error("a different process with a lower boot counter is not stale")
	}
}
