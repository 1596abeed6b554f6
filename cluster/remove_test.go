package cluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// One of three nodes is down, and the operator removes a healthy one by mistake. The two healthy
// nodes must keep working.
func TestRemoveRefusesToBreakQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		if err := s.put(leader, "a"); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Second)
		leader = s.leader()
		var others []*machine
		for _, m := range s.machines {
			if m != leader {
				others = append(others, m)
			}
		}
		s.crash(others[0])
		<-time.After(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if leader.node.Remove(ctx, others[1].name) == nil {
			t.Error("the removal was not refused")
		}
		for _, m := range []*machine{others[1], leader} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if m.node.Leave(ctx) == nil {
				t.Errorf("%s has left, although the others have no majority", m.name)
			}
		}
		for range 60 {
			<-time.After(time.Second)
			for _, m := range []*machine{leader, others[1]} {
				if m.node.Leadership().Local && s.put(m, "b") == nil {
					return
				}
			}
		}
		t.Errorf("no leader although two of three nodes are healthy; %v members", len(leader.node.Members()))
	})
}

// A removed node must learn of its removal even if it can reach only the leader, and the leader is
// not the first node in its member list.
func TestNodeLearnsOfRemovalFromLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 5, 0)
		defer s.close()
		leader := s.leader()
		for leader == s.machines[0] || leader == s.machines[4] {
			_ = leader.node.TransferLeadership(t.Context())
			<-time.After(time.Second)
			leader = s.leader()
		}
		removed := s.machines[4]
		for _, m := range s.machines {
			if m != leader && m != removed {
				s.net.Cut(m.name, removed.name)
			}
		}
		if err := leader.node.Remove(t.Context(), removed.name); err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second)
		if !removed.node.Removed() {
			t.Error("the node did not detect its removal")
		}
	})
}
