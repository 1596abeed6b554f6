package flow

import (
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// diskJudge is a Node that knows whether the cluster can do without its disk.
type diskJudge interface {
	DiskSpace() (_ cluster.DiskSpace, ok bool)
}

// lagJudge is a Node that can fall behind if its disk is slow.
type lagJudge interface{ MayLag() bool }

// measureLocal returns this node's pressure, without the parts that publishers need not wait for:
// the disk of a spare node, everything on one that also receives no entries, and the unwritten messages
// of one that may lag. A full disk that blocks no publisher stays in low, but has no reason.
func (c *Controller) measureLocal(rates *usageRates) pressure {
	w, was := c.currentWatermarks(), c.alarms.localPressure().low
	if judge, ok := c.node.(lagJudge); ok && judge.MayLag() {
		w.MaxUnwritten, w.Backlog = 0, func() uint64 { return 0 }
	}
	var disk cluster.DiskSpace
	if judge, ok := c.node.(diskJudge); ok {
		if disk, ok = judge.DiskSpace(); disk.Full {
			was |= Disk
		} else if ok { // the alarm ends when the node stops counting as full
			was &^= Disk
		}
	}
	p := w.measure(rates, was, disk.Spare)
	if w.Budget > 0 && w.Backlog != nil && c.featureLevel() >= fsm.LevelBudgets {
		p.budget, p.backlog = w.Budget, w.Backlog()
	}
	if disk.Spare && disk.Full && !c.leading() {
		// Its snapshots may fail, so its memory use may not fall until it has space.
		p.reason, p.near, p.headroom, p.backlog, p.low = "", false, 0, 0, Disk
	}
	return p
}
