package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/internal/latency"
)

// lagInterval is the pause between two comparisons of a follower's disk with the others.
const lagInterval = 500 * time.Millisecond

// MayLag reports whether this follower's disk is much slower than those of a majority. It then limits
// its memory by falling behind, so publishers need not wait for its snapshots (rule 35).
func (n *Node) MayLag() bool { return n.lag.Spare() && !n.isLeader() && n.snapshots.err() == nil }

// watchLag compares the disks while this node's snapshots may be too slow, until the node closes.
func (n *Node) watchLag() {
	for {
		select {
		case <-time.After(lagInterval):
		case <-n.ctx.Done():
			return
		}
		was := n.lag.Spare()
		if voters := n.Voters(); was || len(voters) > 2 && !n.isLeader() && n.snapshots.freesMemorySoon() {
			n.compareDisks(voters)
		}
		if !was && n.lag.Spare() {
			n.log.Warn("disk is much slower than those of the majority; node may fall behind")
		}
	}
}

func (n *Node) compareDisks(voters []string) {
	ctx, cancel := context.WithTimeout(n.ctx, latency.Round)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(voters), func(s string) bool { return s == n.server })
	probes := n.probeDisks(ctx, others)
	own, err := n.disk.probe()
	if err == errDiskBusy {
		own = stallThreshold
	}
	var fsyncs []time.Duration
	for range others {
		if p := <-probes; p.err == nil && p.Quarantined == "" && !p.extension.LeftBehind {
			fsyncs = append(fsyncs, p.extension.DiskLatency)
		}
	}
	n.lag.Compare(own, fsyncs, len(voters))
}
