package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// without returns all nodes except n.
func without(nodes []*testNode, n *testNode) []*testNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(o *testNode) bool { return o == n })
}

// Failing the leader closes its listener and connections, as killing its process would.
func TestRule21CrashedLeaderIsReplacedBeforeHeartbeatTimeout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Timing = Timing{Heartbeat: 20 * time.Second}
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		must(t, leader.propose(t, "a"))
		rest := without(nodes, leader)
		for _, n := range rest {
			must(t, n.Barrier(t.Context()))
		}
		began := time.Now()
		leader.fail(errors.New("killed"))
		next := leaderOf(t, rest)
		took := time.Since(began)
		t.Logf("new leader after %v", took)
		if took > candidateStagger {
			t.Errorf("electing a new leader took %v, want at most candidateStagger", took)
		}
		must(t, next.propose(t, "b"))
	})
}

func TestRule21RunningLeaderIsNotReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		if leader.crashes.mayReplace(leader.raft.leadership()) {
			t.Error("the leader may replace itself")
		}
		for _, n := range without(nodes, leader) {
			if n.crashes.mayReplace(n.raft.leadership()) {
				t.Error("a follower may replace a leader that is still connected")
			}
			if n.streams.RefusesConnections(t.Context(), leader.server) {
				t.Error("a running leader is reported as refusing connections")
			}
		}
	})
}

// A follower would not vote for a candidate with a shorter log. If it let that candidate run first,
// there would be no leader until the heartbeat timeout.
func TestFollowerDoesNotYieldToShorterLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Timing.Heartbeat = 10 * time.Second // no heartbeat timeout during the test
		}
		nodes := startThree(t, configs)
		leader := leaderOf(t, nodes)
		must(t, leader.propose(t, "a"))
		rest := without(nodes, leader)
		if err := rest[1].Barrier(t.Context()); err != nil { // rest[1] now has the entry
			t.Fatal(err)
		}
		term := leader.Leadership().Term // the term in which the entry was proposed
		gone := func(term, index uint64) bool {
			r, err := rest[0].sendRequest(t.Context(), rest[1].server, request{Op: opLeaderGone, Server: leader.server, LastTerm: term, LastIndex: index})
			return err == nil && r.Gone
		}
		line := []string{rest[0].server, "another"}
		if before := rest[1].crashes.countAhead(line, term); gone(term, 1) || before != 2 || rest[1].crashes.countAhead(line, term) != 1 {
			t.Error("the follower still waits for a candidate with a shorter log")
		}
		for _, n := range rest {
			n.eligibility.Quarantined.Store(true) // keep both followers from starting an election themselves
		}
		leader.fail(errors.New("killed"))
		eventually(t, "the follower to confirm the crash", func() bool { return gone(100, 1) })
		if gone(term, 1) || gone(term-1, 1000) {
			t.Error("the follower confirmed the crash to a candidate with a shorter log")
		}
	})
}

// After a snapshot install the log is empty, so the snapshot's last entry must count. The node
// would otherwise never get a vote or run for election.
func TestLastEntryIncludesSnapshot(t *testing.T) {
	for _, c := range []struct{ logTerm, log, snapshotTerm, snapshot, term, index string }{
		{"0", "0", "3", "7", "3", "7"},
		{"3", "8", "3", "7", "3", "8"},
		{"2", "6", "3", "7", "3", "7"},
		{"2", "9", "0", "0", "2", "9"},
	} {
		term, index := lastEntry(map[string]string{"last_log_term": c.logTerm, "last_log_index": c.log, "last_snapshot_term": c.snapshotTerm, "last_snapshot_index": c.snapshot})
		if fmt.Sprint(term, index) != c.term+" "+c.index {
			t.Errorf("%+v: got term %d, index %d", c, term, index)
		}
	}
}
