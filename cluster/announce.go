package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	announceInterval = 250 * time.Millisecond
	announceTimeout  = 2 * time.Second // for one round of announcements
	// bootBumpInterval is how often the boot counter is incremented while the log grows.
	bootBumpInterval = 10 * time.Second
)

// announceBoots tells every member this node's boot counter, retrying until each has received it. A
// member that knows a higher counter returns it in the handshake (rule 18).
//
// Inbound connections are not enough. If this node runs on an old copy of its data directory, a
// leader that dials it notices, but this node finds out only on a connection that it dials itself.
// Such a connection also makes peers accept its votes again once it has caught up.
func (n *Node) announceBoots() {
	tick := time.NewTicker(announceInterval)
	defer tick.Stop()
	bumped, last := time.Now(), n.raft.LastIndex()
	for {
		if now := n.raft.LastIndex(); now != last && time.Since(bumped) >= bootBumpInterval {
			bumped, last = time.Now(), now
			n.bumpBootCounter()
		}
		if err := n.identity.StoreBoots(); err != nil {
			n.log.Debug("failed to store the boot counters of other nodes", "error", err)
		}
		if n.ClusterID() != "" {
			n.announceOnce()
		}
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
	}
}

// bumpBootCounter increments the boot counter without a restart. That lets peers detect a restored
// volume or virtual machine snapshot even if the node has not restarted since the snapshot was
// taken.
func (n *Node) bumpBootCounter() {
	if n.eligibility.Quarantined.Load() {
		return
	}
	// An error here usually means a full disk. A failing disk is detected by the watchdog.
	if err := n.identity.Update(func(v *peer.Record) { v.Boots++ }); err != nil {
		n.log.Debug("failed to increment the boot counter", "error", err)
	}
}

// announceOnce concurrently contacts the members that have not seen the current boot counter. The
// handshake carries the counter, so the reply is ignored.
func (n *Node) announceOnce() {
	boots := n.identity.Get().Boots
	ctx, cancel := context.WithTimeout(n.ctx, announceTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range n.raft.servers() {
		if server := string(s.ID); server != n.server && !n.streams.HasAnnounced(server, boots) {
			wg.Go(func() { _, _ = n.sendRequest(ctx, server, request{Op: opStatus}) })
		}
	}
	wg.Wait()
}
