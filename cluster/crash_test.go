package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// without returns the nodes but one.
func without(nodes []*testNode, n *testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(o *testNode) bool { return o == n })
}

// The leader's listener and connections end as those of a killed process do.
func TestRule21ACrashedLeaderIsReplacedWithoutWaitingForHeartbeats(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Timing = Timing{Heartbeat: 20 * time.Second}
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		if err := leader.propose(t, "a"); err != nil {
			t.Fatal(err)
		}
		rest := without(nodes, leader)
		for _, n := range rest {
			if err := n.Barrier(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		leader.fail(errors.New("killed"))
		next := leaderOf(t, rest)
		took := time.Since(began)
		t.Logf("a new leader after %v", took)
		if took > standInLine {
			t.Errorf("a new leader took %v", took)
		}
		if err := next.propose(t, "b"); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRule21NeitherLeaderNorNonVoterStandsForElection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		if leader.mayReplace(leader.lookAtRaft()) {
			t.Error("a leader would replace itself")
		}
		for _, n := range without(nodes, leader) {
			if n.mayReplace(n.lookAtRaft()) {
				t.Error("a follower would replace a leader whose connection lives")
			}
			if n.dialRefused(t.Context(), leader.server) {
				t.Error("a living leader's dial counts as refused")
			}
		}
	})
}

// TestWhoHasMoreOfTheLogLetsNobodyGoFirst: it would not vote for who lacks an entry, and nobody would lead until the heartbeats show it.
func TestWhoHasMoreOfTheLogLetsNobodyGoFirst(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Timing.Heartbeat = 10 * time.Second // no election by heartbeat during the test
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		if err := leader.propose(t, "a"); err != nil {
			t.Fatal(err)
		}
		rest := without(nodes, leader)
		if err := rest[1].Barrier(t.Context()); err != nil { // it has the entry
			t.Fatal(err)
		}
		term := leader.Leadership().Term // of that entry: what follows may go again
		gone := func(term, index uint64) bool {
			r, err := rest[0].ask(t.Context(), rest[1].server, request{Op: opLeaderGone, Server: leader.server, LastTerm: term, LastIndex: index})
			return err == nil && r.Gone
		}
		line := []string{rest[0].server, "another"}
		if before := rest[1].inLine(line, term); gone(term, 1) || before != 2 || rest[1].inLine(line, term) != 1 {
			t.Error("it waits in line for who lacks an entry")
		}
		for _, n := range rest {
			n.transport.quarantined.Store(true) // neither stands for election: only the test asks
		}
		leader.fail(errors.New("killed"))
		eventually(t, "the other to see that the leader is gone", func() bool { return gone(100, 1) })
		if gone(term, 1) || gone(term-1, 1000) {
			t.Error("it lets go first who lacks an entry")
		}
	})
}

// TestTheLogEndsWithTheStateThatWasSent until an entry comes: else that node would get no vote, nor stand for election.
func TestTheLogEndsWithTheStateThatWasSent(t *testing.T) {
	for _, c := range []struct{ logTerm, log, snapshotTerm, snapshot, term, index string }{
		{"0", "0", "3", "7", "3", "7"},
		{"3", "8", "3", "7", "3", "8"},
		{"2", "6", "3", "7", "3", "7"},
		{"2", "9", "0", "0", "2", "9"},
	} {
		term, index := lastEntry(map[string]string{"last_log_term": c.logTerm, "last_log_index": c.log, "last_snapshot_term": c.snapshotTerm, "last_snapshot_index": c.snapshot})
		if fmt.Sprint(term, index) != c.term+" "+c.index {
			t.Errorf("%+v: term %d, index %d", c, term, index)
		}
	}
}
