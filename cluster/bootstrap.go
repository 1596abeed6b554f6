package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// joinPeers returns the join list without this node's own gossip addresses.
func (n *Node) joinPeers() []string {
	return slices.DeleteFunc(slices.Clone(n.config.Join), func(a string) bool {
		return a == "" || a == n.static.Gossip || a == n.config.GossipAddr || a == n.config.GossipAdvertise
	})
}

// maybeBootstrap forms the cluster if all expected nodes are present, none belongs to a cluster,
// and this node has the smallest ID (rule 23). The initial voters are persisted first, so a crash
// during the bootstrap leads to the same cluster after the restart.
func (n *Node) maybeBootstrap() error {
	v := n.identity.Get()
	if v.Quarantined != "" {
		// A quarantined node must fetch the state from its peers. If it was the only initial voter, it would otherwise lead with an empty state.
		return nil
	}
	if len(v.Founders) == 0 {
		founders := n.initialVoters()
		if founders == nil {
			return nil
		}
		err := n.identity.Update(func(v *peer.Record) {
			if v.ClusterID == "" { // otherwise another cluster has just added this node
				v.ClusterID, v.Founders = peer.NewClusterID(), founders
			}
		})
		if err != nil {
			return err
		}
		if v = n.identity.Get(); len(v.Founders) == 0 {
			return nil
		}
		n.log.Info("forming a new cluster", "cluster", v.ClusterID, "voters", founders)
	}
	var c raft.Configuration
	for _, s := range v.Founders {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s), Address: raft.ServerAddress(s)})
	}
	if err := n.raft.BootstrapCluster(c).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	n.empty.Store(false)
	n.notifyRaftChanged()
	return nil
}

// logWaiting logs which nodes are present while this node has no cluster. It logs only if the list
// differs from previous, and returns the current list.
func (n *Node) logWaiting(previous string) string {
	if !n.empty.Load() || n.ClusterID() != "" {
		return previous
	}
	var nodeIDs []string
	for _, m := range n.book.Alive() {
		nodeIDs = append(nodeIDs, m.NodeID)
	}
	now := strings.Join(nodeIDs, " ")
	if now != previous && now != "" { // the list is empty while this node leaves gossip
		n.log.Info("waiting for other nodes before forming or joining a cluster", "here", now,
			"expected", n.config.BootstrapExpect, "join", strings.Join(n.config.Join, ","))
	}
	return now
}

// initialVoters returns the first voters if this node should bootstrap the cluster, or nil.
func (n *Node) initialVoters() []string {
	if n.ClusterID() != "" || n.config.BootstrapExpect == 0 || !n.empty.Load() {
		return nil
	}
	if n.config.BootstrapExpect == 1 {
		if len(n.joinPeers()) > 0 {
			return nil // this node joins the listed nodes instead
		}
		return []string{n.server}
	}
	var out []string
	ids := map[string]bool{}
	present := n.book.Alive()
	for _, m := range present {
		if m.ClusterID != "" {
			return nil // the existing cluster will add this node
		}
		if ids[m.NodeID] {
			n.warnDuplicateID(m.NodeID)
			return nil
		}
		ids[m.NodeID] = true
		out = append(out, m.Server)
	}
	n.twinsSince = time.Time{}
	if len(out) < n.config.BootstrapExpect {
		return nil
	}
	if (len(out) > n.config.BootstrapExpect || len(n.joinPeers()) >= n.config.BootstrapExpect) && !n.isSettled(out) {
		return nil
	}
	out = out[:n.config.BootstrapExpect] // present is sorted by node ID; the rest join later
	if out[0] != n.server {
		return nil
	}
	return out
}

// bootstrapSettleTime is how long the set of present nodes must stay unchanged before a bootstrap
// when there may be more nodes than expected. Another subset may be bootstrapping at the same time,
// and gossip needs time to deliver its cluster ID.
const bootstrapSettleTime = time.Second

// isSettled reports whether exactly these servers have been present for bootstrapSettleTime.
func (n *Node) isSettled(present []string) bool {
	if !slices.Equal(present, n.gathered) {
		n.gathered, n.gatheredAt = slices.Clone(present), time.Now()
	}
	return time.Since(n.gatheredAt) >= bootstrapSettleTime
}

// warnDuplicateID periodically warns that a duplicate node ID blocks the bootstrap. The first
// warning is delayed, because gossip briefly lists a node twice after it restarts with an empty
// data directory.
func (n *Node) warnDuplicateID(nodeID string) {
	switch {
	case n.twinsSince.IsZero():
		n.twinsSince = time.Now()
	case time.Since(n.twinsSince) >= ratelog.Interval:
		n.duplicateIDLog.Warn(n.log, "duplicate node ID prevents forming the cluster; restart one of the two nodes with a "+
			"different --node-id and an empty data directory",
			"node", nodeID)
	}
}
