package flow

import "github.com/warrenmq/warren/cluster"

// diskJudge is a Node that knows whether the cluster can do without its disk.
type diskJudge interface {
	DiskSpace() (_ cluster.DiskSpace, ok bool)
}

// measureLocal returns this node's pressure, without the parts that publishers need not wait for:
// the disk of a spare node, and everything on one that also receives no entries. A full disk that
// blocks no publisher stays in low, but has no reason.
func (c *Controller) measureLocal(rates *usageRates) pressure {
	w, was := &c.watermarks, c.alarms.localPressure().low
	var disk cluster.DiskSpace
	if judge, ok := c.node.(diskJudge); ok {
		if disk, ok = judge.DiskSpace(); disk.Full {
			was |= Disk
		} else if ok { // the alarm ends when the node stops counting as full
			was &^= Disk
		}
	}
	p := w.measure(rates, was, disk.Spare)
	if w.Budget > 0 && w.Backlog != nil && c.featureLevel() >= levelBudgets {
		p.budget, p.backlog = w.Budget, w.Backlog()
	}
	if disk.Spare && disk.Full && !c.leading() {
		// Its snapshots may fail, so its memory use may not fall until it has space.
		p.reason, p.near, p.headroom, p.backlog, p.low = "", false, 0, 0, Disk
	}
	return p
}
