package management

import (
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// Under load every follower trails the leader. The quorum health check therefore gives followers
// catchUpTimeout to reach the highest index that any node had applied when the check began.
const (
	catchUpTimeout = healthTimeout - 2*catchUpPoll
	catchUpPoll    = 50 * time.Millisecond
)

// quorumCritical succeeds if this node may be stopped: the other voters that are healthy and
// caught up form a majority.
func (c *call) quorumCritical() error {
	self, _ := c.Broker.Self()
	status, err := c.Status(c.ctx)
	if err != nil {
		return err
	}
	var target uint64 // highest index that any member has applied; a member that lacks messages reports 0
	for _, m := range status.Members {
		target = max(target, m.StateHashIndex)
	}
	for deadline := time.Now().Add(catchUpTimeout); ; {
		q := quorumWithout(self.NodeID, status, target)
		switch {
		case q.voters == 1 && q.selfVotes:
			return c.ok(object{"status": "ok", "reason": "single node cluster"})
		case status.Leader == "":
			return c.failQuorumCheck(append(q.problems, "no leader is known"))
		case q.healthy > q.voters/2:
			return c.healthy()
		case q.healthy+len(q.behind) <= q.voters/2:
			return c.failQuorumCheck(q.problems)
		case time.Now().After(deadline):
			return c.failQuorumCheck(append(q.problems, q.behind...))
		}
		select {
		case <-time.After(catchUpPoll):
		case <-c.ctx.Done():
			return c.failQuorumCheck(append(q.problems, q.behind...))
		}
		if status, err = c.Status(c.ctx); err != nil {
			return err
		}
	}
}

func (c *call) failQuorumCheck(problems []string) error {
	reason := "the cluster would have no majority without this node"
	if len(problems) > 0 {
		reason += ": " + strings.Join(problems, ", ")
	}
	return c.unhealthy(reason, object{"queues": []object{}})
}

// quorum counts the voters of a cluster as seen by a node that is about to stop.
type quorum struct {
	voters    int // number of voters, including the node that is about to stop
	selfVotes bool
	healthy   int      // other voters that could take over
	behind    []string // one description per voter that only has to catch up
	problems  []string // one description per voter that is unreachable, stalled, full, quarantined or stopping
}

// quorumWithout classifies the voters other than self. A voter counts as caught up if it has
// applied the log entry at index target.
func quorumWithout(self string, status native.ClusterStatus, target uint64) (q quorum) {
	for _, m := range status.Members {
		if m.State == native.StateNonvoter {
			continue
		}
		q.voters++
		switch {
		case m.ID == self:
			q.selfVotes = true
		case m.Unavailable() != "":
			q.problems = append(q.problems, m.ID+" "+m.Unavailable())
		case m.Stop == native.StopDrained:
			q.problems = append(q.problems, m.ID+" is drained")
		case m.Stop == native.StopImminent:
			q.problems = append(q.problems, m.ID+" is about to stop")
		case m.StateHashIndex < target:
			q.behind = append(q.behind, fmt.Sprintf("%s has applied entry %d of %d", m.ID, m.StateHashIndex, target))
		default:
			q.healthy++
		}
	}
	return q
}
