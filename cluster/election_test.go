package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// A former leader keeps pooled connections to a follower that has since restarted. Those dead
// connections must not keep the former leader from getting that follower's vote.
func TestElectionAfterFollowerRestart(t *testing.T) {
	for _, restart := range []bool{false, true} {
		var sum, worst time.Duration
		runs := scaled(1, 5)
		for range runs {
			synctest.Test(t, func(t *testing.T) {
				s := newSimulation(t)
				defer s.close()
				first := s.leader()
				_ = s.put(first, "a")
				<-time.After(2 * time.Second)
				first = s.leader()
				for s.leader() == first {
					_ = first.node.TransferLeadership(t.Context())
					<-time.After(time.Second)
				}
				leader := s.leader()
				if restart {
					for _, m := range s.machines {
						if m != first && m != leader {
							s.crash(m)
							s.start(m)
						}
					}
				}
				<-time.After(40 * time.Second)
				if s.leader() != leader {
					t.Fatal("the leader changed unexpectedly")
				}
				s.crash(leader)
				began := time.Now()
				for s.put(s.leader(), "b") != nil {
				}
				took := time.Since(began)
				sum, worst = sum+took, max(worst, took)
			})
		}
		mean := sum / time.Duration(runs)
		t.Logf("restarted %t: mean %v, worst %v", restart, mean, worst)
		if mean > 200*time.Millisecond {
			t.Error("mean failover time exceeds 200ms")
		}
	}
}
