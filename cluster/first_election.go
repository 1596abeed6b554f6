package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	startupElectionRetry  = 30 * time.Millisecond
	startupElectionWindow = 10 * time.Second // afterwards only the heartbeat timeout starts elections
)

// electAtStart shortens the first election (rule 22). If a majority of the voters is reachable and
// none has seen a leader since it started, the voter with the most up-to-date log runs for election
// immediately. This happens at most once.
func (n *Node) electAtStart() {
	giveUp := time.After(startupElectionWindow)
	for {
		if n.transport.SawLeader() || n.Leadership().Server != "" {
			return
		}
		if n.isBestFirstCandidate() {
			n.log.Debug("a majority is reachable and has no leader; starting an election")
			n.transport.StartElection(n.ctx.Done())
			return
		}
		select {
		case <-time.After(startupElectionRetry):
		case <-giveUp:
			return
		case <-n.ctx.Done():
			return
		}
	}
}

// isBestFirstCandidate asks the other voters for their status, and reports whether a leaderless
// majority is reachable in which this node has the most up-to-date log. The smallest server ID wins
// a tie.
func (n *Node) isBestFirstCandidate() bool {
	voters := n.Voters()
	if !n.raft.isVoter(n.server) || n.eligibility.CheckLead() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, 500*time.Millisecond)
	defer cancel()
	var mu sync.Mutex
	reports := map[string]reply{n.server: n.statusReply()}
	var wg sync.WaitGroup
	for _, s := range voters {
		if s == n.server {
			continue
		}
		wg.Go(func() {
			if r, err := n.sendRequest(ctx, s, request{Op: opStatus}); err == nil {
				mu.Lock()
				reports[s] = r
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if len(reports) <= len(voters)/2 {
		return false
	}
	mine := reports[n.server]
	for s, r := range reports {
		if r.SawLeader || r.KnowsLeader || r.Quarantined != "" && len(reports)-1 <= len(voters)/2 {
			return false
		}
		if r.LastTerm > mine.LastTerm || r.LastTerm == mine.LastTerm &&
			(r.LastIndex > mine.LastIndex || r.LastIndex == mine.LastIndex && s < n.server) {
			return false
		}
	}
	now := n.raft.leadership()
	return now.Term == mine.Term && now.Server == "" && n.raft.State() == raft.Follower && !n.transport.SawLeader()
}
