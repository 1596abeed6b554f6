package fsm

import (
	"slices"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// publishLarge adds a body that needs an upload to all queues.
func (s *script) publishLarge(size int) {
	body, session := make([]byte, size), Session{Term: 1, Number: 1}
	_, _ = s.random.Read(body)
	offset := 0
	for part := range slices.Chunk(body, 512<<10) {
		s.add(BodyPart{Session: session, Upload: 1, Offset: uint64(offset), Total: uint64(size), Bytes: part})
		offset += len(part)
	}
	s.add(Publish{Vhost: 1, Exchange: "amq.fanout", Properties: []byte{0x10, 0, 2}, Upload: 1, Session: session})
}

// compact takes snapshots until they free nothing more.
func (n *loggedNode) compact(t *testing.T) {
	t.Helper()
	for range 6 {
		must(t, n.snapshot())
		if !n.Uncollected() {
			return
		}
	}
	t.Fatal("compaction does not end")
}

// expectOnce fails unless size is that of one copy of the bodies, and some records.
func expectOnce(t *testing.T, what string, size, bodies int64) {
	t.Helper()
	if size < bodies || size > bodies*3/2 {
		t.Errorf("%s: %d bytes for %d bytes of bodies", what, size, bodies)
	}
}

func (n *loggedNode) expectOnce(t *testing.T, what string, bodies int64) {
	t.Helper()
	_, size := n.stored("/messages", "")
	expectOnce(t, what, size, bodies)
}

// sparseFanOut returns a node whose linked segments hold only 20 live bodies of 4 KiB, for 7 queues.
func sparseFanOut(t *testing.T, fs vfs.FS) (*script, *loggedNode) {
	s, n := newScript(MaxFeatureLevel(), 8), mustOpenLogged(t, fs)
	for range 20 {
		s.publish("", 4<<10)
		s.publish("0", 24<<10)
	}
	must(t, n.follow(s.entries), n.snapshot())
	s.add(Purge{Queue: s.queues[0]}, DeleteTrash{Entries: []uint64{1}})
	must(t, n.follow(s.entries), n.snapshot())
	return s, n
}

func TestVacatingCopiesSharedBodyOnce(t *testing.T) {
	for _, restart := range []bool{false, true} {
		s, n := sparseFanOut(t, vfs.NewMem())
		if restart {
			n = mustOpenLogged(t, n.fs)
		}
		n.compact(t)
		follower := mustOpenLogged(t, vfs.NewMem())
		must(t, s.check(n.Machine), n.checkNewest(), follower.install(n), s.check(follower.Machine))
		n.expectOnce(t, "leader", 20*4<<10)
		follower.expectOnce(t, "follower", 20*4<<10)
	}
}

func TestCorruptSharedBodyIsNotVacated(t *testing.T) {
	s, n := sparseFanOut(t, vfs.NewMem())
	s.queues = s.queues[1:]
	flipBodyBit(t, s, n, "/messages", 10)
	n.compact(t)
	for _, q := range s.queues {
		for sequence := uint64(1); sequence <= 20; sequence++ {
			if _, _, err := n.Get(q, sequence); (err != nil) != (sequence == 10) {
				t.Errorf("message %d of queue %d: %v", sequence, q, err)
			}
		}
	}
}

func TestLargeBodyIsStoredOnce(t *testing.T) {
	const size = MaxInlineBody + 1
	fs := vfs.Faulty(vfs.NewMem(), vfs.Rule{Op: vfs.OpWrite, Path: "/messages/*/*/*.messages", Count: 1, Err: syscall.ENOSPC})
	s, n := newScript(MaxFeatureLevel(), 4), mustOpenLogged(t, fs)
	s.publishLarge(size)
	must(t, n.follow(s.entries))
	err := n.snapshot()
	if left, _ := n.stored("/messages", ".bodies"); err == nil || len(left) > 0 {
		t.Errorf("a snapshot on a full disk returned %v, and left %v", err, left)
	}
	n.compact(t)
	n = mustOpenLogged(t, fs)
	must(t, s.check(n.Machine))
	n.expectOnce(t, "after a restart", size)
}
