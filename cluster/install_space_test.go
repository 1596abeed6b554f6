package cluster_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A follower without space for the leader's snapshot receives none, says why, and catches up once
// there is space.
func TestSnapshotWaitsForDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 256<<10)
		defer s.close()
		leader := s.leader()
		behind := s.machines[(slices.Index(s.machines, leader)+1)%3]
		s.crash(behind)
		const puts = 16
		for i := range puts {
			if err := s.put(leader, strings.Repeat("x", 128<<10)); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				// The leader now dials the follower to send this entry. If it opened an early snapshot
				// instead, the follower would install that one and catch up from the retained log.
				<-time.After(time.Second)
			}
			if err := leader.node.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(2 * time.Second) // the leader learns that the other follower needs no old entries
		term := leader.node.Leadership().Term
		behind.diskFree.Store(3 << 20) // enough to receive the snapshot, but not to restore it
		s.start(behind)
		<-time.After(3 * time.Minute)

		if n := len(behind.fsm.all()); n > 1 {
			t.Fatalf("the follower installed %d entries without the space for them", n)
		}
		const advice = "needs 5 MiB of free disk space"
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if err := behind.node.Ready(ctx); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("Ready returned %v, want %q", err, advice)
		}
		for _, m := range leader.node.Status(ctx) {
			if strings.Contains(m.StorageProblem, advice) != (m.NodeID == behind.name) {
				t.Errorf("%s has the problem %q", m.NodeID, m.StorageProblem)
			}
		}

		behind.diskFree.Store(5 << 20)
		if err := behind.node.Barrier(ctx); err != nil || len(behind.fsm.all()) != puts {
			t.Errorf("with space: got %d entries and error %v, want %d", len(behind.fsm.all()), err, puts)
		}
		if now := leader.node.Leadership(); now.Term != term {
			t.Errorf("the term changed from %d to %d", term, now.Term)
		}
	})
}
