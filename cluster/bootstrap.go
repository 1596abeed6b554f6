package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// bootstrapper forms a new cluster once the expected nodes are present (rule 23). After Open, only
// the membership loop uses it.
type bootstrapper struct {
	log            *slog.Logger
	duplicateIDLog *ratelog.Limiter
	server         string   // this node's server ID
	expect         int      // Config.BootstrapExpect
	join           []string // Config.Join
	joinPeers      int      // number of addresses in join that are not this node's
	list           peer.List
	identity       *peer.Identity
	book           *peer.AddressBook
	raft           *raft.Raft
	empty          *atomic.Bool // the node has no Raft state; cleared by a bootstrap
	onBootstrap    func()

	unanswered     []string  // the entries of join that may lead to a node with data
	present        []string  // the servers that were present at the last call of isSettled
	presentSince   time.Time // when the list of present servers last changed
	duplicateSince time.Time // when a duplicate node ID appeared; zero if there is none
	logged         string    // what logWaiting last saw
}

// maybeBootstrap forms the cluster if all expected and all listed nodes are present, none belongs to
// a cluster, and this node has the smallest ID (rule 23). The initial voters are persisted first, so
// a crash during the bootstrap leads to the same cluster after the restart.
func (b *bootstrapper) maybeBootstrap() error {
	v := b.identity.Get()
	if v.Quarantined != "" {
		// A quarantined node must fetch the state from its peers. If it was the only initial voter,
		// it would otherwise lead with an empty state.
		return nil
	}
	if len(v.Founders) == 0 {
		founders := b.initialVoters()
		if founders == nil {
			return nil
		}
		err := b.identity.Update(func(v *peer.Record) {
			if v.ClusterID == "" { // otherwise another cluster has just added this node
				v.ClusterID, v.Founders = peer.NewClusterID(), founders
			}
		})
		if err != nil {
			return err
		}
		if v = b.identity.Get(); len(v.Founders) == 0 {
			return nil
		}
		b.log.Info("forming a new cluster", "cluster", v.ClusterID, "voters", founders)
	}
	var c raft.Configuration
	for _, s := range v.Founders {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s), Address: raft.ServerAddress(s)})
	}
	if err := b.raft.BootstrapCluster(c).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("bootstrap the cluster: %w", err)
	}
	b.empty.Store(false)
	b.onBootstrap()
	return nil
}

// logWaiting logs which nodes are present and which addresses are silent while this node has no
// cluster, whenever that changes.
func (b *bootstrapper) logWaiting() {
	if !b.empty.Load() || b.identity.Get().ClusterID != "" {
		return
	}
	var nodeIDs []string
	for _, m := range b.book.Alive() {
		nodeIDs = append(nodeIDs, m.NodeID)
	}
	here, silent := strings.Join(nodeIDs, " "), strings.Join(b.unanswered, ",")
	if here+silent != b.logged && here != "" { // the list is empty while this node leaves gossip
		b.log.Info("waiting for other nodes before forming or joining a cluster", "here", here,
			"expected", b.expect, "no_answer_from", silent, "join", strings.Join(b.join, ","))
	}
	b.logged = here + silent
}

// initialVoters returns the first voters if this node should bootstrap the cluster, or nil.
func (b *bootstrapper) initialVoters() []string {
	if b.identity.Get().ClusterID != "" || b.expect == 0 || !b.empty.Load() {
		return nil
	}
	if b.expect == 1 {
		if b.joinPeers > 0 {
			return nil // this node joins the listed nodes instead
		}
		return []string{b.server}
	}
	var out []string
	ids := map[string]bool{}
	present := b.book.Alive()
	for _, m := range present {
		if m.ClusterID != "" {
			return nil // the existing cluster will add this node
		}
		if ids[m.NodeID] {
			b.warnDuplicateID(m.NodeID)
			return nil
		}
		ids[m.NodeID] = true
		out = append(out, m.Server)
	}
	b.duplicateSince = time.Time{}
	if len(out) < b.expect || len(b.unanswered) > 0 {
		return nil
	}
	if (len(out) > b.expect || b.joinPeers >= b.expect) && !b.isSettled(out) {
		return nil
	}
	if out[0] != b.server {
		return nil
	}
	if b.list.Size > 0 {
		return b.list.Founders(present)
	}
	return out[:b.expect] // take the smallest node IDs; the other nodes join later
}

// bootstrapSettleTime is how long the set of present nodes must stay unchanged before a bootstrap
// when there may be more nodes than expected. Another subset may be bootstrapping at the same time,
// and gossip needs time to deliver its cluster ID.
const bootstrapSettleTime = time.Second

// isSettled reports whether exactly these servers have been present for bootstrapSettleTime.
func (b *bootstrapper) isSettled(present []string) bool {
	if !slices.Equal(present, b.present) {
		b.present, b.presentSince = slices.Clone(present), time.Now()
	}
	return time.Since(b.presentSince) >= bootstrapSettleTime
}

// warnDuplicateID periodically warns that a duplicate node ID blocks the bootstrap. The first
// warning is delayed, because gossip briefly lists a node twice after it restarts with an empty
// data directory.
func (b *bootstrapper) warnDuplicateID(nodeID string) {
	switch {
	case b.duplicateSince.IsZero():
		b.duplicateSince = time.Now()
	case time.Since(b.duplicateSince) >= ratelog.Interval:
		b.duplicateIDLog.Warn(b.log, "duplicate node ID prevents forming the cluster; restart one of the two nodes with a "+
			"different --node-id and an empty data directory",
			"node", nodeID)
	}
}
