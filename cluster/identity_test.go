package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestNobodyWaitsForTheIdentityToBeWritten who only reads it, as each handshake does: it is written every ten seconds.
func TestNobodyWaitsForTheIdentityToBeWritten(t *testing.T) {
	disk := vfs.Faulty(vfs.NewMem())
	id, _, err := openIdentity(disk, "/data", "n1")
	if err != nil {
		t.Fatal(err)
	}
	boot := [16]byte{1}
	_, _, joined := id.adopt("c1")
	_, seen := id.seenStart("n2", 1, boot)
	if err := errors.Join(joined, seen); err != nil {
		t.Fatal(err)
	}
	answer, written := make(chan struct{}), make(chan error, 1)
	disk.Add(vfs.Rule{Op: vfs.OpSync, Path: "identity.tmp", Count: 1, Hang: answer})
	go func() { written <- id.change(func(v *identityRecord) { v.Boots++ }) }()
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
		id.get()
		_, _, _ = id.adopt("c1")
		_, _ = id.seenStart("n2", 1, boot)
	}()
	select {
	case <-read:
	case <-time.After(patience):
		t.Error("they wait")
	}
	close(answer)
	if err := <-written; err != nil {
		t.Error(err)
	}
	<-read
}

// TestAProcessThatCountedAnewIsNoOldCopy when a handshake that it began before is looked at after the next one was written down.
func TestAProcessThatCountedAnewIsNoOldCopy(t *testing.T) {
	n := start(t, Config{NodeID: "n1", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1})
	m, boot := Member{NodeID: "n2", Server: "n2@1", Boots: 5}, [16]byte{1}
	n.streams.met(m, boot, 5)
	if n.streams.met(m, boot, 6); n.streams.isStale("n2@1") {
		t.Error("its votes are refused")
	}
	if n.streams.met(m, [16]byte{2}, 6); !n.streams.isStale("n2@1") {
		t.Error("another process that has counted less far votes")
	}
}
