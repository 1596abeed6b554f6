package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// countWrites returns an empty disk that adds the bytes of its writes to total.
func countWrites(total *int64) vfs.FS {
	return vfs.Hook(vfs.NewMem(), func(op vfs.Op, _ string, size int, call func(int) error) error {
		if op == vfs.OpWrite {
			*total += int64(size)
		}
		return call(size)
	})
}

func TestReceiverWritesOnlyMissingMessages(t *testing.T) {
	const backlog = 1 << 20
	for _, level := range []uint16{feature.SharedFiles - 1, feature.LinkedSegments} {
		for _, size := range []int{900, 4 << 10} {
			t.Run(fmt.Sprintf("level %d, %d bytes", level, size), func(t *testing.T) {
				var written int64
				s, leader := newScript(level, 2), mustOpenLogged(t, vfs.NewMem())
				n := mustOpenLogged(t, countWrites(&written))
				for _, missing := range []int{backlog, backlog / 32, backlog / 32} {
					for range missing / size {
						s.publish("0", size)
					}
					s.publish("1", 10)
					s.add(&Settle{Queue: s.queues[0], Runs: []Run{{From: 2, To: 2 + n.index/64}}})
					must(t, leader.follow(s.entries), leader.snapshot())
					written = 0
					must(t, n.install(leader), s.check(n.Machine), n.checkNewest())
					if limit := int64(missing*5/4 + 4*testSegmentBytes); written > limit {
						t.Errorf("wrote %d bytes for %d missing ones", written, missing)
					}
				}
				third := mustOpenLogged(t, vfs.NewMem())
				must(t, third.install(n), s.check(third.Machine), s.check(mustOpenLogged(t, n.fs).Machine))
			})
		}
	}
}

func TestReceiverMeasuresTheSpaceThatItNeeds(t *testing.T) {
	var written int64
	s, n := backlogOf(t, countWrites(&written), 2, 100)
	s.publish("", 4<<10, 100)
	leader := mustOpenLogged(t, vfs.NewMem())
	must(t, n.snapshot(), leader.follow(s.entries), leader.snapshot())
	written = 0
	need, err := n.receive(leader, 100)
	if err == nil || written > 0 || need > 2*testSegmentBytes {
		t.Fatalf("without space: wrote %d bytes, needs %d, error %v", written, need, err)
	}
	_, err = n.receive(leader, need)
	must(t, err, n.restoreNewest(), s.check(n.Machine))
}

func TestReceiverCorrectsItsGuess(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 2, 10)
	s.publish("0", 4<<10)
	for range 60 { // the leader's newest segments become sparse
		s.publish("1", 4<<10)
	}
	leader := mustOpenLogged(t, vfs.NewMem())
	must(t, n.snapshot(), leader.follow(s.entries), leader.snapshot())
	s.drain(1, 7)
	must(t, leader.follow(s.entries), leader.snapshot())
	if _, err := n.receive(leader, 1<<40); err == nil {
		t.Fatal("the guess was right")
	}
	_, err := n.receive(leader, 1<<40)
	must(t, err, n.restoreNewest(), s.check(n.Machine))
}

func TestReceiverDoesNotReuseFaultyMessages(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *script, *loggedNode){
		"corrupt body": func(t *testing.T, s *script, n *loggedNode) { flipBodyBit(t, s, n, "/snapshots", 3) },
		"missing file": func(t *testing.T, _ *script, n *loggedNode) {
			names, _ := n.stored("/snapshots", ".messages")
			must(t, n.fs.Remove(names[0]))
		},
		"different message": func(t *testing.T, _ *script, n *loggedNode) {
			other, _ := backlogOf(t, vfs.NewMem(), 1, 30)
			other.publish("0", 7)
			must(t, n.follow(other.entries), n.snapshot())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, n := backlogOf(t, vfs.NewMem(), 1, 30)
			must(t, n.snapshot())
			fault(t, s, n)
			s.publish("0", 8)
			s.publish("0", 9)
			leader := mustOpenLogged(t, vfs.NewMem())
			must(t, leader.follow(s.entries), leader.snapshot(), n.install(leader), s.check(n.Machine))
		})
	}
}
