package cluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Followers store the entry during the leader's fsync, but no node applies it before that fsync
// ends.
func TestLeaderReplicatesBeforeItsFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		if err := s.put(leader, "first"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // let all nodes learn the commit
		held := make(chan struct{})
		leader.syncGate.Store(&held)
		outcome := make(chan error, 1)
		leader.node.Propose([]byte("second"), func(err error) { outcome <- err })
		time.Sleep(time.Second)
		for _, m := range s.machines {
			if status := m.node.Stats(); status.LastIndex != leader.node.Stats().LastIndex {
				t.Errorf("%s: got last index %d, want the leader's %d", m.name, status.LastIndex, leader.node.Stats().LastIndex)
			}
			if got := m.fsm.all(); !slices.Equal(got, []string{"first"}) {
				t.Errorf("%s applied %q before the leader's fsync", m.name, got)
			}
		}
		select {
		case err := <-outcome:
			t.Errorf("got outcome %v before the leader's fsync", err)
		default:
		}
		leader.syncGate.Store(nil)
		close(held)
		if err := <-outcome; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		for _, m := range s.machines {
			if got := m.fsm.all(); !slices.Equal(got, []string{"first", "second"}) {
				t.Errorf("%s applied %q, want first and second", m.name, got)
			}
		}
	})
}

// An entry that a deposed leader has not fsynced must not count towards a majority. The new leader
// commits it only after that fsync.
func TestDeposedLeadersUnsyncedEntryDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		old := s.leader()
		if err := s.put(old, "first"); err != nil {
			t.Fatal(err)
		}
		others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == old })
		next := others[0]
		s.crash(others[1]) // a commit now needs both remaining nodes
		held := make(chan struct{})
		old.syncGate.Store(&held)
		old.node.Propose([]byte("second"), func(error) {})
		time.Sleep(100 * time.Millisecond)
		if err := old.node.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := next.fsm.all(); !slices.Equal(got, []string{"first"}) {
			t.Errorf("the new leader applied %q, but only its own disk has the second entry", got)
		}
		old.syncGate.Store(nil)
		close(held)
		time.Sleep(5 * time.Second)
		for _, m := range []*machine{old, next} {
			if got := m.fsm.all(); !slices.Equal(got, []string{"first", "second"}) {
				t.Errorf("%s applied %q, want first and second", m.name, got)
			}
		}
	})
}
