package cluster_test

import (
	"slices"
	"testing"
	"time"
)

// stall blocks the log's fsyncs on a leader, and then Raft's main goroutine, until resume is called.
func (m *machine) stall() (resume func()) {
	gate := make(chan struct{})
	m.syncGate.Store(&gate)
	m.node.Propose(make([]byte, 2<<20), func(error) {}) // too large for a background fsync
	return func() { close(gate) }
}

// The successor is elected at once, without waiting for the lease to expire.
func TestRule10ResignedLeaderHasNoLease(t *testing.T) {
	inSimulation(t, "stall", func(t *testing.T, s *simulation) {
		old, followers := s.settle()
		defer old.stall()()
		leads := func(m *machine) bool { return m.node.LeaseValid() }
		for end := time.Now().Add(time.Minute); !slices.ContainsFunc(followers, leads); <-time.After(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("no successor within a virtual minute")
			}
		}
		if leads(old) {
			t.Error("the stalled leader and its successor may both deliver")
		}
	})
}

// Raft cannot learn of a later term until its disk responds.
func TestStalledLeaderDoesNotDeposeItsSuccessor(t *testing.T) {
	inSimulation(t, "after a pause", func(t *testing.T, s *simulation) {
		old, _ := s.settle()
		defer old.stall()()
		s.pause(5*time.Second, old)
		next := s.leader()
		term := next.node.Leadership().Term
		<-time.After(10 * time.Second)
		for _, m := range s.machines {
			if l := m.node.Leadership(); l.Term != term || l.Leader.NodeID != next.name {
				t.Errorf("%s follows %q in term %d, want %s in term %d", m.name, l.Leader.NodeID, l.Term, next.name, term)
			}
		}
	})
}

// A network outage also stalls a network disk. Clients must not wait for the disk timeout.
func TestStalledLeaderWithoutMajorityResigns(t *testing.T) {
	inSimulation(t, "partition", func(t *testing.T, s *simulation) {
		old, _ := s.settle()
		s.net.Isolate(old.name, s.names()...)
		defer old.stall()()
		<-time.After(3 * time.Second)
		if old.node.Leadership().Local {
			t.Error("the partitioned node still leads")
		}
		s.expectLogged(old, "lost leadership: no majority: .*")
	})
}
