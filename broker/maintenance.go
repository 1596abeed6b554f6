package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// maintain runs the leader's periodic tasks until ctx ends. It records new boot IDs (rule 13),
// starts audits (rule 15), deletes abandoned auto-delete queues (rule 12), enforces
// acknowledgement timeouts and token expiry, closes stalled connections and frees idle buffers.
func (l *leadership) maintain(ctx context.Context) {
	tick := time.NewTicker(maintenanceInterval)
	defer tick.Stop()
	audited, auditedAt, pending := uint64(0), time.Now(), fsm.Audit{}
	releasedAt := time.Now()
	for {
		select {
		case <-tick.C:
		case <-l.broker.node.BootsRenewed():
			// Record new boot IDs immediately. If this leader failed before recording them, the
			// next leader could mistake the failover for a restart of the whole cluster.
			l.recordBoots()
			continue
		case <-ctx.Done():
			return
		}
		l.recordBoots()
		l.dropAbandoned()
		l.expireDeliveries()
		if time.Since(releasedAt) >= idleInterval {
			releasedAt = time.Now()
			for _, d := range l.allDispatchers() {
				d.ReleaseIfIdle()
			}
		}
		sessions := l.listSessions()
		l.endStalled(sessions)
		l.endStalledUploads()
		for _, s := range sessions {
			s.submissions.Trim()
			s.checkExpiry()
		}
		if time.Since(auditedAt) >= l.broker.config.AuditEvery {
			auditedAt = time.Now()
			index, hash := l.broker.machine.Hash()
			if index > audited+1 { // skip the audit if the previous audit is the only new entry
				audited = index + 1
				pending = fsm.Audit{Index: index, Version: l.broker.machine.HashVersion(), Hash: hash}
				l.system.Post(pending)
			}
		} else if pending.Index > 0 {
			// An audit carries the leader's own hash, so it cannot reveal that the leader has
			// diverged. Compare the hash with those of the other nodes instead.
			l.broker.repairer.Suspect(pending)
			pending = fsm.Audit{}
		}
	}
}

// recordBoots submits the boot IDs that are not in the replicated state yet.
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
		l.system.Post(fsm.MemberBoots{Boots: fresh})
	}
}

// dropAbandoned deletes auto-delete queues that had a consumer under an earlier leader and none
// since. Consumers first get Config.AbandonedAfter to return to this leader.
func (l *leadership) dropAbandoned() {
	if l.age() < l.broker.config.AbandonedAfter {
		return
	}
	m := l.broker.machine
	before := l.broker.clock.Now() - l.broker.config.AbandonedAfter.Milliseconds()
	for _, n := range m.AbandonedQueues(before, dropStep) {
		l.system.Post(fsm.DeleteUnused{Queue: n, Since: before})
	}
}
