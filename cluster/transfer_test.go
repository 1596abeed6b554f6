package cluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// With one node down, the first reachable follower may be far behind. Writes are blocked while the
// leader waits for its successor to catch up.
func TestTransferPicksMostUpToDateFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 5, 0)
		defer s.close()
		<-time.After(2 * time.Second) // let all nodes complete their handshakes
		leader := s.leader()
		others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == leader })
		slow := others[0]
		s.crash(others[3])
		<-time.After(time.Second)
		held := make(chan struct{})
		slow.syncGate.Store(&held)
		defer close(held)
		for range 5 {
			if err := s.put(leader, "a"); err != nil {
				t.Fatal(err)
			}
			<-time.After(20 * time.Millisecond)
		}
		<-time.After(100 * time.Millisecond) // wait for a heartbeat
		began := time.Now()
		if err := leader.node.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the transfer took %v, want at most 100ms", took)
		}
		if next := s.leader(); next == slow || next == leader {
			t.Errorf("%s is the leader, want an up-to-date follower", next.name)
		}
	})
}
