package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// upkeep does what a leader does from time to time, until the leadership ends: boot ids of members that came (rule
// 13), audits (rule 15), auto-delete queues whose consumers did not return (rule 12), queues that nobody uses
// (x-expires), acknowledgements that did not come, what was read ahead for nobody.
func (l *leadership) upkeep(ctx context.Context) {
	tick := time.NewTicker(upkeepInterval)
	defer tick.Stop()
	audited, auditedAt, stated := uint64(0), time.Now(), fsm.Audit{}
	restedAt := time.Now()
	for {
		select {
		case <-tick.C:
		case <-l.broker.node.BootsRenewed():
			// At once: had this leader gone before the state knows of a process that is left, the next one would take the change
			// for a cold start.
			l.recordBoots()
			continue
		case <-ctx.Done():
			return
		}
		l.recordBoots()
		l.dropAbandoned()
		l.dropUnused()
		l.expireDeliveries()
		if time.Since(restedAt) >= restInterval {
			restedAt = time.Now()
			for _, v := range l.allViews() {
				v.rest()
			}
		}
		sessions := l.snapshot()
		l.endStalled(sessions)
		for _, s := range sessions {
			s.lane.trim()
		}
		if time.Since(auditedAt) >= l.broker.config.AuditEvery {
			auditedAt = time.Now()
			index, hash := l.broker.machine.Hash()
			if index > audited+1 { // an audit is an entry too: none follows upon itself
				audited = index + 1
				stated = fsm.Audit{Index: index, Version: l.broker.machine.HashVersion(), Hash: hash}
				l.send(stated)
			}
		} else if stated.Index > 0 { // what this node states never contradicts it, so it asks the others itself
			select {
			case l.broker.suspects <- stated:
			default:
			}
			stated = fsm.Audit{}
		}
	}
}

func (l *leadership) send(c fsm.Command) {
	_ = l.system.submit(l.context, false, submission{command: c, size: fsm.Size(c)})
}

// recordBoots writes the boot ids that the state does not know yet.
func (l *leadership) recordBoots() {
	recorded := map[fsm.MemberBoot]bool{}
	for _, b := range l.broker.machine.Boots() {
		recorded[b] = true
	}
	var fresh []fsm.MemberBoot
	for _, b := range l.knownBoots() {
		if !recorded[b] {
			fresh = append(fresh, b)
		}
	}
	if len(fresh) > 0 {
		l.send(fsm.MemberBoots{Boots: fresh})
	}
}

// dropUnused deletes queues that were not used for as long as their x-expires says. A use that is in the log before
// the command keeps the queue.
func (l *leadership) dropUnused() {
	for _, q := range l.broker.machine.UnusedQueues(l.broker.clock.now(), dropStep) {
		l.send(fsm.DeleteUnused{Queue: q.Number, Since: q.Since})
	}
}

// dropAbandoned deletes auto-delete queues that had a consumer under an earlier leader and got none since. Under this one there must have
// been time for that.
func (l *leadership) dropAbandoned() {
	if l.age() < l.broker.config.AbandonedAfter {
		return
	}
	m := l.broker.machine
	before := l.broker.clock.now() - l.broker.config.AbandonedAfter.Milliseconds()
	for _, n := range m.AbandonedQueues(before, dropStep) {
		l.send(fsm.DeleteUnused{Queue: n, Since: before})
	}
}
