package cluster

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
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

var errOldLeader = errors.New("the leader runs an earlier release, which cannot confirm a removal; finish the upgrade first")

// Leave removes this node from its cluster. It returns nil only once the remaining members have
// committed the removal, now or earlier, so that the node's data may be deleted. It retries until ctx
// ends. The caller should stop proposing first.
func (n *Node) Leave(ctx context.Context) error {
	for cause := ErrNoLeader; !n.isSuperseded(); {
		if n.isMember(n.server) && len(n.raft.servers()) == 1 {
			return errors.New("the other members have left, so this node has the only copy of the data")
		}
		err := n.requestRemoval(ctx)
		if err == nil || errors.Is(err, errOldLeader) {
			return err
		} else if ctx.Err() == nil {
			cause = err
		}
		select {
		case <-time.After(membershipTick):
		case <-ctx.Done():
			return cause
		}
	}
	return nil
}

// requestRemoval asks every live peer if no leader is known, because a removed node hears from none.
func (n *Node) requestRemoval(ctx context.Context) error {
	leadership := n.Leadership()
	if leadership.Local {
		return cmp.Or(n.TransferLeadership(WithTransferReason(ctx, "removal")), errors.New("this node was the leader"))
	}
	for _, m := range n.book.Alive() {
		if m.Server == n.server || m.ClusterID != n.ClusterID() || leadership.Server != "" && m.Server != leadership.Server {
			continue
		}
		if status, err := n.sendRequest(ctx, m.Server, request{Op: opStatus}); err != nil || !status.Leader {
			continue
		}
		r, err := n.sendRequest(ctx, m.Server, request{Op: opLeave})
		if strings.HasPrefix(r.Error, unsupportedRequest) {
			return errOldLeader
		}
		return err
	}
	return ErrNoLeader
}

// commitRemoval answers opLeave.
func (n *Node) commitRemoval(ctx context.Context, server string) error {
	if s := n.raft.find(server); s != nil && n.isLeader() {
		return n.removeServer(ctx, *s)
	}
	// The latest configuration may not be committed, and only a leader can commit a barrier after it.
	term := n.raft.CurrentTerm()
	err := n.callRaft(ctx, func() raft.Future { return n.raft.Barrier(configChangeTimeout) })
	if err == nil && (n.isMember(server) || n.raft.CurrentTerm() != term) {
		return ErrNoLeader
	}
	return err
}

// Removed reports whether this node is no longer a member: the leader has confirmed its removal, or
// the cluster was recovered without it.
func (n *Node) Removed() bool { return n.removed.Load() || n.isSuperseded() }
