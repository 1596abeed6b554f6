package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	removalCheckInterval = time.Second
	removalCheckTimeout  = time.Second // for one round of requests
)

// watchRemoval detects that this node has been removed from the cluster. It has to ask: a leader
// sends nothing to a removed server, and a server that was down during its removal still has the
// old configuration. Either would otherwise wait for a leader forever.
func (n *Node) watchRemoval() {
	if n.isSuperseded() {
		n.retire()
		return
	}
	tick := time.NewTicker(removalCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		switch {
		case n.isSuperseded():
			return
		case n.Leadership().Server != "":
			n.removed.Store(false)
		case !n.isEmpty() && !n.removed.Load() && n.leaderReportsRemoval():
			n.removed.Store(true)
			n.log.Error("this node was removed from the cluster or replaced, and is idle; stop it, or move " +
				"its data directory aside and restart it to join as a new member")
		}
	}
}

// leaderReportsRemoval asks all live peers concurrently whether this node is still a member. Only
// the leader's answer counts.
func (n *Node) leaderReportsRemoval() bool {
	ctx, cancel := context.WithTimeout(n.ctx, removalCheckTimeout)
	defer cancel()
	var asked sync.WaitGroup
	var removed atomic.Bool
	for _, m := range n.book.Alive() {
		if m.Server == n.server || m.ClusterID != n.ClusterID() {
			continue
		}
		asked.Go(func() {
			if r, err := n.sendRequest(ctx, m.Server, request{Op: opStatus}); err == nil && r.NotMember {
				removed.Store(true)
				cancel()
			}
		})
	}
	asked.Wait()
	return removed.Load()
}

// Removed reports whether this node is no longer a member: the leader has confirmed its removal, or
// the cluster was recovered without it.
func (n *Node) Removed() bool { return n.removed.Load() || n.isSuperseded() }
