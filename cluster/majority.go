package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// stepDownTimeouts is the number of heartbeat timeouts after which a leader without a majority
// steps down. The other nodes take about as long to elect a successor, so stepping down earlier
// would not help clients. Deliveries stop much sooner (rule 10).
const stepDownTimeouts = 2

// pauseTolerance is the longest time between two checks that does not count as a pause.
func (n *Node) pauseTolerance() time.Duration { return n.config.Timing.Heartbeat / 5 }

// watchPauses keeps the pause clock running until the node closes. It must never block, because
// that would count as a pause.
func (n *Node) watchPauses() {
	tick := time.NewTicker(n.pauseTolerance() / 2)
	defer tick.Stop()
	var pauseLog ratelog.Limiter
	for {
		if pause := n.transport.Clock.Expect(time.Now().Add(n.pauseTolerance())); pause >= n.config.Timing.Heartbeat {
			n.pauseTime.Add(int64(pause))
			n.spawn(func() {
				pauseLog.Warn(n.log, "this process was paused or starved of CPU", "took", rounded(pause))
			})
		}
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
	}
}

// watchMajority makes this node step down when it leads and a majority has been silent for too
// long. Time in which this process was paused does not count: if the others have elected a leader
// meanwhile, their next response says so.
func (n *Node) watchMajority() {
	tick := time.NewTicker(n.config.Timing.Heartbeat / 10)
	defer tick.Stop()
	var term uint64
	var elected transport.Instant
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		now := n.raft.leadership()
		if !now.Local {
			continue
		}
		if now.Term != term {
			term, elected = now.Term, n.transport.Clock.Now()
		}
		if reason := n.missingMajority(elected); reason != "" {
			withdraw := n.reasons.stepDown(term, reason)
			switch {
			case n.transport.StepDown(term, tick.C):
			case n.transport.Disk.Stalled.Load(): // clients must not wait for the disk timeout
				n.transport.Disk.Resign(term)
				n.notifyRaftChanged()
			default:
				withdraw() // Raft is waiting for the disk, and the followers may be back before it is
			}
		}
	}
}

// missingMajority returns why this leader has no majority, or "" if it has one.
func (n *Node) missingMajority(elected transport.Instant) string {
	voters := n.Voters()
	limit := stepDownTimeouts*n.config.Timing.Heartbeat + n.transport.LargeEntryAllowance()
	var silent []string
	for _, s := range voters {
		silence := n.transport.FollowerSilence(raft.ServerID(s), elected)
		if s != n.server && silence.Running >= limit {
			silent = append(silent, fmt.Sprintf("%s for %v", peer.NodeID(s), rounded(silence.Total)))
		}
	}
	switch {
	case len(voters)-len(silent) > len(voters)/2:
		return ""
	case n.eligibility.Quarantined.Load():
		return "this node is quarantined"
	case n.Err() != nil:
		return "this node has failed: " + n.Err().Error()
	}
	return "no majority: no response from " + strings.Join(silent, ", ")
}
