package cluster

import (
	"time"

	"github.com/hashicorp/raft"
)

// leadershipTick is how often the term is polled. Raft sends no notification when a follower's term
// changes but its leader does not.
const leadershipTick = 50 * time.Millisecond

// Leadership identifies the leader and term that this node knows. The same node leading in a later
// term is a different leadership (rule 1).
type Leadership struct {
	Term   uint64
	Local  bool   // this node is the leader
	Server string // the leader's Raft server ID; "" if unknown
	Leader Member // the leader's addresses, if known
}

// Leadership returns the current leadership.
func (n *Node) Leadership() Leadership {
	n.leaderMu.Lock()
	l := n.leader
	n.leaderMu.Unlock()
	// The cached value may be stale. Never report this node as leader once Raft disagrees.
	if l.Local && (n.raft.State() != raft.Leader || n.raft.CurrentTerm() != l.Term) {
		n.notifyRaftChanged()
		l = Leadership{Term: l.Term}
	}
	if l.Server != "" {
		l.Leader = n.member(l.Server)
	}
	return l
}

// LeadershipChanged returns a channel that is closed when the term or the leader next changes.
func (n *Node) LeadershipChanged() <-chan struct{} {
	n.leaderMu.Lock()
	defer n.leaderMu.Unlock()
	return n.leaderChanged
}

// observeRaft is a Raft observer filter. It runs on Raft's goroutines and must not block.
func (n *Node) observeRaft(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation, raft.RequestVoteRequest, raft.PeerObservation:
		n.notifyRaftChanged()
		n.transport.ResumeAppends()
	}
	return false
}

func (n *Node) notifyRaftChanged() {
	select {
	case n.raftChanged <- struct{}{}:
	default:
	}
}

// watchLeadership publishes leadership changes until the node closes. A leadership lost and
// regained between two polls has a higher term, so the change is not missed (rule 1).
func (n *Node) watchLeadership() {
	tick := time.NewTicker(leadershipTick)
	defer tick.Stop()
	leaderSeen := time.Now()
	backoff := electionBackoff{base: n.config.Timing.Election}
	for {
		n.reasons.wasMember = n.reasons.wasMember || n.isMember(n.server)
		now := n.raft.leadership()
		timeout := backoff.timeout(now)
		if now.Local {
			timeout += n.transferAllowance(now.Term)
		}
		n.raft.configure(timeout)
		if now.Server != "" {
			leaderSeen = time.Now()
		}
		n.eligibility.Leaderless.Store(time.Since(leaderSeen) >= leaderlessTimeouts*n.config.Timing.Election)
		if now.Local && n.eligibility.Incomplete.Load() {
			n.yieldLeadership()
			now = Leadership{Term: now.Term} // clients must not see this node as the leader
		}
		if !n.awaitsLeader(now) {
			n.publishLeadership(n.leadershipDuringStall(now))
		}
		select {
		case <-n.raftChanged:
		case <-tick.C:
			n.maybeEndQuarantine()
			if n.empty.Load() && !n.isEmpty() {
				n.wakeMembership()
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// awaitsLeader reports whether Raft has forgotten the leader only because of a pause of this process
// or a large entry. The next heartbeat restores it, so clients need not be disconnected.
func (n *Node) awaitsLeader(now Leadership) bool {
	return now.Server == "" && n.transport.HearsLeader(now.Term) &&
		(n.transport.Clock.RecentPause(n.config.Timing.Heartbeat) > 0 || n.transport.LargeEntryAllowance() > 0)
}

// leaderlessTimeouts is the number of election timeouts without a leader after which a node with
// missing messages may also run for election.
const leaderlessTimeouts = 4

func (n *Node) publishLeadership(now Leadership) {
	n.leaderMu.Lock()
	before, reason := n.leader, n.reasons.last
	n.leaderMu.Unlock()
	if now == before {
		return
	}
	if before.Server != "" {
		reason = n.whyEnded(before)
	}
	n.leaderMu.Lock()
	n.leader, n.reasons.last = now, reason
	close(n.leaderChanged)
	n.leaderChanged = make(chan struct{})
	n.leaderMu.Unlock()
	if now.Term != before.Term {
		n.elections.Add(1)
	}
	n.logLeadership(before, now)
	n.wakeMembership()
}
