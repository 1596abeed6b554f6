// Package term submits the commands that a leader owes the cluster, whatever its clients do: those
// that begin a term (rules 11 to 14), raise the feature level, record boot IDs and audit the state
// hash (rule 15). No goroutine outlives the call that started it.
package term

import (
	"context"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// DropStep is the number of objects that are deleted per command or maintenance round.
const DropStep = 1000

// Node is the part of the Raft node that Duties uses.
type Node interface {
	members.Node
	Self() cluster.Member
	ClusterID() string
	Voters() []string
	Boots() map[string][16]byte
}

// Duties submits the commands of one leadership. It is safe for concurrent use once Begin has returned.
type Duties struct {
	Node       Node
	Machine    *fsm.Machine
	Clock      *proposer.Clock
	WallClocks *WallClocks
	Logger     *slog.Logger
	System     *proposer.Queue
	Levels     *proposer.Queue // raises the feature level; must come from NewPriorityQueue
	Term       uint64
	Began      time.Time

	AbandonedAfter time.Duration // see DropAbandoned
	SmallestBudget func() (node string, bytes uint64)
	// StartLinks is called once the term's first entry is applied, and whenever the feature level may
	// have risen.
	StartLinks func()

	downtime time.Duration // that Begin added to the clock, although some node had kept running
}

// DropAbandoned deletes auto-delete queues that had a consumer under an earlier leader and none
// since. Consumers first get AbandonedAfter to return to this leader.
func (d *Duties) DropAbandoned() {
	if time.Since(d.Began) < d.AbandonedAfter {
		return
	}
	m := d.Machine
	before := d.Clock.Now() - d.AbandonedAfter.Milliseconds()
	for _, n := range m.AbandonedQueues(before, DropStep) {
		if q, _ := m.QueueByNumber(n); q.Messages > 0 {
			d.Logger.Warn("deleting an auto-delete queue whose consumers have not returned", "vhost", q.Vhost,
				"queue", q.Name, "messages", q.Messages)
		}
		d.System.Post(fsm.DeleteUnused{Queue: n, Since: before})
	}
}

// CreateConsoleKey stores the key for the console's sessions, once the feature level allows it. It is
// called periodically, so a failure needs no handling.
func (d *Duties) CreateConsoleKey(ctx context.Context) {
	if d.Machine.ConsoleKey() == "" && d.Machine.FeatureLevel() >= fsm.LevelLogouts {
		_, _ = d.System.Call(ctx, auth.NewConsoleKey())
	}
}

// ScaleLimits makes the limits that apply enforces follow the smallest memory budget, once the feature
// level allows it. It is called periodically, so a failure needs no handling.
func (d *Duties) ScaleLimits(ctx context.Context) {
	node, budget := d.SmallestBudget()
	if ids, needed := d.Machine.DelayIDLimit(budget); needed {
		_, _ = d.System.Call(ctx, ids)
	}
	c := fsm.ScaleLimits{Percent: fairshare.ScalePercent(budget)}
	if c.Percent == d.Machine.LimitScale() || d.Machine.CheckFeatureLevel(c).Code != fsm.OK {
		return
	}
	if _, err := d.System.Call(ctx, c); err == nil {
		d.Logger.Info("scaled the cluster's limits to the smallest memory budget", "percent", c.Percent, "node", node)
	}
}
