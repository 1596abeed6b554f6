package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
)

func noPause() (resume func()) { return func() {} }

func TestNoTransferBetweenFollowersThatCannotReachEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader, followers := s.settle()
		s.net.Cut(followers[0].name, followers[1].name)
		_, explicit := leader.node.HandOverTo(t.Context(), "", func() func() {
			t.Error("proposals were paused")
			return noPause()
		})
		for _, err := range []error{explicit, leader.node.TransferLeadership(t.Context())} {
			if err == nil || !strings.Contains(err.Error(), "cannot reach a majority without the current leader") {
				t.Errorf("got %v, want a refusal", err)
			}
		}
		if _, err := leader.node.HandOverTo(t.Context(), followers[0].name, noPause); err != nil {
			t.Errorf("transfer to a named node: %v", err)
		}
	})
}

func TestTransferPicksTheFollowerThatReachesAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 5, 0)
		defer s.close()
		leader, f := s.settle()
		s.net.Isolate(f[0].name, f[1].name, f[2].name)
		s.net.Cut(f[1].name, f[2].name)
		if err := leader.node.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		if next := s.leader(); next != f[3] {
			t.Errorf("%s leads, want %s", next.name, f[3].name)
		}
	})
}

func TestTransferWorksIfEveryMajorityIncludesTheLeader(t *testing.T) {
	for size := 2; size <= 3; size++ {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulationOf(t, size, 0)
			defer s.close()
			leader, followers := s.settle()
			for _, m := range followers[1:] {
				s.crash(m)
			}
			if _, err := leader.node.HandOverTo(t.Context(), "", noPause); err != nil {
				t.Errorf("%d nodes: %v", size, err)
			}
		})
	}
}
