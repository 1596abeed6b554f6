package cluster

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

const (
	// crashRetryDelay is the pause between two checks of the leader.
	crashRetryDelay = 10 * time.Millisecond
	// candidateStagger is how long a follower delays its election for each follower that has a
	// smaller server ID and so may run first.
	candidateStagger = 150 * time.Millisecond
	// maxCrashChecks limits the checks of a suspected leader, which gives other voters about half a
	// second to see the crash too. After that, the heartbeat timeout detects the crash anyway.
	maxCrashChecks = 50
	// crashCheckTimeout bounds one run of checkLeader.
	crashCheckTimeout = 2 * time.Second
	// crashElectionInterval is the shortest average time between crash-triggered elections.
	crashElectionInterval = 30 * time.Second
)

// crashDetector replaces a leader whose process has exited, without waiting for the heartbeat
// timeout (rule 21). The remaining voters form a line, ordered by server ID, and run for election
// in that order so that they do not split the vote. It is safe for concurrent use.
type crashDetector struct {
	ctx         context.Context // ends when the node closes
	log         *slog.Logger
	raft        *localRaft
	streams     *transport.Streams
	transport   *transport.Transport
	eligibility *transport.Eligibility
	reasons     *changeReasons
	leadership  func() Leadership // Node.Leadership
	spawn       func(func()) bool
	sendRequest func(ctx context.Context, server string, q request) (reply, error)

	mu        sync.Mutex        // guards the fields below
	term      uint64            // the last term that this node ended by starting an election
	leader    string            // the crashed leader that this node last ran to replace
	recent    []time.Time       // start times of this node's last two crash-triggered elections
	grants    uint64            // number of crashes confirmed to other nodes
	yieldedAt time.Time         // when this node last let a server with a smaller ID run first
	behind    map[string]uint64 // for each server, the term in which its log was shorter than this node's
}

// peerDisconnected is called when the last inbound Raft connection from a server ends. If that
// server is the leader, its process may have crashed.
func (d *crashDetector) peerDisconnected(server string) {
	l := d.leadership()
	if l.Server != server || l.Local {
		return
	}
	d.spawn(func() { d.checkLeader(l) })
}

// checkLeader starts an election at once if the leader's process has certainly exited (rule 21).
// The heartbeat timeout would take about a second to detect that.
func (d *crashDetector) checkLeader(l Leadership) {
	ctx, cancel := context.WithTimeout(d.ctx, crashCheckTimeout)
	defer cancel()
	others := slices.DeleteFunc(d.raft.voters(), func(s string) bool { return s == l.Server })
	slices.Sort(others)
	place := slices.Index(others, d.raft.self)
	if place < 0 || d.isRateLimited(l.Term) {
		return // fall back to the heartbeat timeout
	}
	for began := time.Now(); time.Since(began) < time.Duration(d.countAhead(others[:place], l.Term))*candidateStagger; {
		select {
		case <-time.After(time.Millisecond): // a follower ahead in line may turn out to have a shorter log
		case <-ctx.Done():
			return
		}
	}
	// Retry, because the leader's listener and its connections to other followers close slightly
	// earlier or later than its connection to this node.
	for try := 0; ; try++ {
		if now := d.raft.leadership(); try == maxCrashChecks || now.Term != l.Term || d.streams.IsConnected(l.Server) {
			return
		}
		pause, grants := crashRetryDelay, d.candidaciesGranted()
		// A voter that confirms the crash also agrees to let this node run for election first.
		if d.eligibility.CheckLead() == nil && d.streams.RefusesConnections(ctx, l.Server) &&
			d.isCrashConfirmed(ctx, l, others) && d.mayReplace(l) {
			wait := d.remainingHeadStart()
			if wait <= 0 && d.claimCandidacy(l, grants) {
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
	d.log.Warn("leader process has exited; starting an election", "leader", peer.NodeID(l.Server), "term", l.Term)
	d.reasons.leaderExited(l)
	d.transport.StartElection(d.ctx.Done())
}

// confirmCrash answers an opLeaderGone request from a server. It returns true if the leader's
// process has exited and the sender may run for election.
func (d *crashDetector) confirmCrash(ctx context.Context, from string, q request) bool {
	// A node with a longer log would not vote for the sender, and must run for election itself
	// (Raft paper, section 5.4.1).
	term, index := d.raft.lastLog()
	if q.LastTerm < term || q.LastTerm == term && q.LastIndex < index {
		// Record the shorter log only if the request is about the current leader.
		if l := d.leadership(); l.Server == q.Server {
			d.markBehind(from, l.Term)
		}
		return false
	}
	return !d.streams.IsConnected(q.Server) && d.streams.RefusesConnections(ctx, q.Server) &&
		d.grantCandidacy(from, q.Server)
}

// markBehind records that server, which wants to replace the given term's leader, has a shorter log
// than this node.
func (d *crashDetector) markBehind(server string, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.behind, func(_ string, other uint64) bool { return other != term })
	d.behind[server] = term
}

// countAhead counts how many of the given servers can still replace the given term's leader.
// Servers with a shorter log are excluded, because this node would not vote for them.
func (d *crashDetector) countAhead(before []string, term uint64) (count int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range before {
		if d.behind[s] != term {
			count++
		}
	}
	return count
}

// isRateLimited reports whether this node has already started an election for this term, or has
// started too many recently.
func (d *crashDetector) isRateLimited(term uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return term <= d.term || len(d.recent) == 2 && time.Since(d.recent[0]) < 2*crashElectionInterval
}

// grantCandidacy reports whether server may run for election to replace a crashed leader. It
// refuses while this node is a candidate itself, however long the fsync of the new term takes,
// because two candidates would split the vote. If server has a smaller ID, this node also delays
// its own election.
func (d *crashDetector) grantCandidacy(server, leader string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if leader == d.leader && d.raft.CurrentTerm() <= d.term+1 {
		return false
	}
	d.grants++
	if server < d.raft.self {
		d.yieldedAt = time.Now()
	}
	return true
}

// candidaciesGranted returns how many times grantCandidacy has succeeded.
func (d *crashDetector) candidaciesGranted() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.grants
}

// claimCandidacy records that this node runs for election to replace the leader l. grants is the
// result of candidaciesGranted from before this node asked the other voters. The claim fails if
// this node has allowed another server to run since then, so at most one of two nodes that ask each
// other becomes a candidate.
func (d *crashDetector) claimCandidacy(l Leadership, grants uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if grants != d.grants || l.Term <= d.term {
		return false
	}
	d.term, d.leader = l.Term, l.Server
	d.recent = append(d.recent, time.Now())
	d.recent = d.recent[max(0, len(d.recent)-2):]
	return true
}

// remainingHeadStart returns how much longer this node delays its own election for a server with a
// smaller ID, whose votes may be slow to arrive.
func (d *crashDetector) remainingHeadStart() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.yieldedAt.Add(2 * candidateStagger))
}

// mayReplace rechecks, against Raft's current state and term, that this node may replace the leader
// l. Raft checks nothing when it is told to start an election: a leader would step down, and a
// non-voter would only raise the term on every node.
func (d *crashDetector) mayReplace(l Leadership) bool {
	now := d.raft.leadership()
	return now.Term == l.Term && now.Server == l.Server && !now.Local &&
		d.raft.State() == raft.Follower && d.raft.isVoter(d.raft.self) && d.eligibility.CheckLead() == nil &&
		now.Server != "" && d.raft.hasApplied(d.transport.LeaderCommit()) &&
		!d.streams.IsConnected(l.Server)
}

// isCrashConfirmed reports whether at least one other voter also sees that the leader has exited.
// A voter whose log is ahead of this node's does not confirm.
func (d *crashDetector) isCrashConfirmed(ctx context.Context, l Leadership, others []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan bool, len(others))
	asked := 0
	term, index := d.raft.lastLog()
	for _, s := range others {
		if s == d.raft.self {
			continue
		}
		if d.spawn(func() {
			r, err := d.sendRequest(ctx, s, request{Op: opLeaderGone, Server: l.Server, LastTerm: term, LastIndex: index})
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
