package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	// crashRetryDelay is the pause between two checks of the leader.
	crashRetryDelay = 10 * time.Millisecond
	// candidateStagger is how long a follower waits for each follower ahead of it in line.
	candidateStagger = 150 * time.Millisecond
	// maxCrashChecks allows about half a second for other voters to see the crash too. After that, the heartbeat timeout detects it anyway.
	maxCrashChecks = 50
	// crashCheckTimeout bounds one run of checkLeader.
	crashCheckTimeout = 2 * time.Second
	// crashElectionInterval limits crash-triggered elections to two per minute.
	crashElectionInterval = 30 * time.Second
)

// peerDisconnected is called when the last inbound Raft connection from a server ends. If that
// server is the leader, its process may have crashed.
func (n *Node) peerDisconnected(server string) {
	l := n.Leadership()
	if l.Server != server || l.Local {
		return
	}
	n.spawn(func() { n.checkLeader(l) })
}

// checkLeader starts an election at once if the leader's process has certainly exited (rule 21).
// The heartbeat timeout would take about a second to detect that.
func (n *Node) checkLeader(l Leadership) {
	ctx, cancel := context.WithTimeout(n.ctx, crashCheckTimeout)
	defer cancel()
	others := slices.DeleteFunc(n.Voters(), func(s string) bool { return s == l.Server })
	slices.SortFunc(others, func(a, b string) int { return cmp.Compare(a, b) })
	place := slices.Index(others, n.server)
	if place < 0 || n.isRateLimited(l.Term) {
		return // fall back to the heartbeat timeout
	}
	for began := time.Now(); time.Since(began) < time.Duration(n.countAhead(others[:place], l.Term))*candidateStagger; {
		select {
		case <-time.After(crashRetryDelay):
		case <-ctx.Done():
			return
		}
	}
	// Retry, because the leader's listener and its connections to other followers close slightly earlier or later than its connection to this node.
	for try := 0; ; try++ {
		if now := n.lookAtRaft(); try == maxCrashChecks || now.Term != l.Term || n.streams.IsConnected(l.Server) {
			return
		}
		pause, grants := crashRetryDelay, n.candidaciesGranted()
		// A voter that confirms the crash also lets this node run first.
		if n.eligibility.CheckLead() == nil && n.streams.RefusesConnections(ctx, l.Server) && n.isCrashConfirmed(ctx, l, others) && n.mayReplace(l) {
			wait := n.remainingHeadStart()
			if wait <= 0 && n.claimCandidacy(l, grants) {
				break
			}
			pause = max(pause, wait)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
	n.log.Warn("leader process has exited; starting an election", "leader", peer.NodeID(l.Server), "term", l.Term)
	n.transport.StartElection(n.ctx.Done())
}

// markBehind records that a would-be successor of the given term's leader has a shorter log than
// this node.
func (n *Node) markBehind(server string, term uint64) {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	maps.DeleteFunc(n.crashBehind, func(_ string, other uint64) bool { return other != term })
	n.crashBehind[server] = term
}

// countAhead counts the servers in before that can still replace the given term's leader. Servers
// with a shorter log are excluded, because this node would not vote for them.
func (n *Node) countAhead(before []string, term uint64) (count int) {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	for _, s := range before {
		if n.crashBehind[s] != term {
			count++
		}
	}
	return count
}

// isRateLimited reports whether this node has already started an election for this term, or has
// started too many recently.
func (n *Node) isRateLimited(term uint64) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return term <= n.crashTerm || len(n.crashTimes) == 2 && time.Since(n.crashTimes[0]) < 2*crashElectionInterval
}

// grantCandidacy reports whether server may run to replace a crashed leader. It refuses while this
// node is running itself, however long the fsync of the new term takes, because two candidates
// would split the vote. A server ahead in line also gets a head start.
func (n *Node) grantCandidacy(server, leader string) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	if leader == n.crashLeader && n.raft.CurrentTerm() <= n.crashTerm+1 {
		return false
	}
	n.crashGrants++
	if server < n.server {
		n.crashOther = time.Now()
	}
	return true
}

func (n *Node) candidaciesGranted() uint64 {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return n.crashGrants
}

// claimCandidacy records that this node runs to replace the leader l. grants is the result of
// candidaciesGranted from before this node asked the other voters. The claim fails if there was a
// grant since, so at most one of two nodes that ask each other becomes a candidate.
func (n *Node) claimCandidacy(l Leadership, grants uint64) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	if grants != n.crashGrants || l.Term <= n.crashTerm {
		return false
	}
	n.crashTerm, n.crashLeader = l.Term, l.Server
	n.crashTimes = append(n.crashTimes, time.Now())
	n.crashTimes = n.crashTimes[max(0, len(n.crashTimes)-2):]
	return true
}

// remainingHeadStart returns how long this node still leaves the election to a server ahead in
// line, whose votes may be slow to arrive.
func (n *Node) remainingHeadStart() time.Duration {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return time.Until(n.crashOther.Add(2 * candidateStagger))
}

// mayReplace rechecks, against Raft's current state and term, that this node may replace the leader
// l. Raft itself checks nothing: a leader would step down, and a non-voter would only raise the
// term on every node.
func (n *Node) mayReplace(l Leadership) bool {
	now := n.lookAtRaft()
	return now.Term == l.Term && now.Server == l.Server && !now.Local && n.raft.State() == raft.Follower &&
		n.isVoter(n.server) && n.eligibility.CheckLead() == nil && now.Server != "" && n.hasApplied(n.transport.LeaderCommit()) && !n.streams.IsConnected(l.Server)
}

// isCrashConfirmed reports whether at least one other voter also sees that the leader has exited
// and has no longer log than this node.
func (n *Node) isCrashConfirmed(ctx context.Context, l Leadership, others []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan bool, len(others))
	asked := 0
	term, index := n.lastLog()
	for _, s := range others {
		if s == n.server {
			continue
		}
		if n.spawn(func() {
			r, err := n.sendRequest(ctx, s, request{Op: opLeaderGone, Server: l.Server, LastTerm: term, LastIndex: index})
			answers <- err == nil && r.Gone
		}) {
			asked++
		}
	}
	for range asked {
		if <-answers {
			return true
		}
	}
	return false
}
