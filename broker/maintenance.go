package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/largebody"
)

// maintain runs the leader's periodic tasks until ctx ends. It records new boot IDs (rule 13),
// starts audits (rule 15), deletes abandoned auto-delete queues (rule 12), scales limits,
// enforces acknowledgement timeouts and token expiry, closes stalled connections and frees idle buffers.
func (l *leadership) maintain(ctx context.Context) {
	tick := time.NewTicker(maintenanceInterval)
	defer tick.Stop()
	l.auditor.Start()
	releasedAt, skip := time.Now(), 0
	for {
		select {
		case <-tick.C:
		case <-l.node.BootsRenewed():
			// Record new boot IDs immediately. If this leader failed before recording them, the
			// next leader could mistake the failover for a restart of the whole cluster.
			l.duties.RecordBoots()
			continue
		case <-ctx.Done():
			return
		}
		l.duties.RecordBoots()
		if !l.restoring.Load() { // the restored queues have another clock
			l.duties.DropAbandoned()
			l.duties.ScaleLimits(ctx)
			l.duties.CreateConsoleKey(ctx)
		}
		l.expireDeliveries()
		l.expireTokens()
		var sessions []*Session
		skip--
		if skip < 0 {
			sessions = l.listSessions()
			skip = min(len(sessions)/sessionsPerInterval, maxSkippedIntervals)
			if time.Since(releasedAt) >= idleInterval {
				releasedAt = time.Now()
				l.releaseIdle(sessions)
			}
		}
		l.uploads.EvictStalled(func(yield func(*largebody.Account) bool) {
			for _, s := range sessions {
				if !yield(&s.uploads) {
					return
				}
			}
		}, l.age())
		for _, s := range sessions {
			s.submissions.Trim()
			if r := s.record.Load(); r != nil {
				r.CatchUp()
			}
		}
		l.auditor.Tick()
	}
}

func (l *leadership) releaseIdle(sessions []*Session) {
	for _, d := range l.allDispatchers() {
		d.ReleaseIfIdle()
	}
	for _, s := range sessions {
		s.keepLogin()
		if r := s.record.Load(); r != nil {
			r.Trim()
		}
	}
}

// expireTokens ends the sessions whose tokens have expired.
func (l *leadership) expireTokens() {
	if l.hasTokens.Load() {
		for _, s := range l.listSessions() {
			s.checkExpiry()
		}
	}
}
