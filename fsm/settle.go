package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

// The index counts every requeue of a message, because that count identifies a delivery across leaders
// (rule 28). From a message's first Requeue on, state.failures counts its failed deliveries separately.

// requeue makes a live message ready again, unless a failure exceeds its delivery limit.
func (s *state) requeue(q *queue, sequence uint64, failed bool) {
	failures, separate := annotation.ParseCount(s.failures.Get(q.annotationKey(sequence)))
	switch {
	case separate && failed:
		failures = min(failures+1, msgstore.MaxDeliveryCount)
		_ = s.putFailures(q, sequence, failures) // the entry does not grow
	case !separate && !failed:
		failures = q.messages.Deliveries(sequence)
		separate = q.takesAnnotations() && s.putFailures(q, sequence, failures) == nil
	}
	q.messages.Unclaim(sequence)
	q.messages.CountDelivery(sequence, s.featureLevel >= LevelSessions)
	requeues := q.messages.Deliveries(sequence)
	if !separate { // also if the table is full
		failures = requeues
	}
	if failed && q.rules.DeliveryLimit >= 0 && int64(failures) > q.rules.DeliveryLimit {
		s.kill(q, sequence, DeliveryLimit)
		s.counters.overDeliveryLimit++
		return
	}
	wait := q.rules.Retry.WaitAfter(failed, failures, requeues)
	s.steps.requeued(q, sequence, wait)
	if wait > 0 {
		q.messages.Postpone(sequence, max(s.clock, 1)+wait)
	} else if s.featureLevel >= feature.ClaimsExempt {
		q.claimNext(sequence)
	}
}

// putFailures stores the number of a message's failed deliveries until it leaves q.
func (s *state) putFailures(q *queue, sequence uint64, n uint32) error {
	if err := s.failures.Put(q.vhost.number, q.annotationKey(sequence), annotation.Count(n), 0); err != nil {
		return err
	}
	s.watchRemoval(q, sequence)
	return nil
}

// splitCounts divides the index's count of each message into DeliveryCount and Uncounted.
func (s *state) splitCounts(q *queue, messages []Message) {
	if !q.messages.HasWatched() {
		return
	}
	for i := range messages {
		m := &messages[i]
		if failures, ok := annotation.ParseCount(s.failures.Get(q.annotationKey(m.Sequence))); ok {
			m.DeliveryCount, m.Uncounted = failures, m.DeliveryCount-failures
		}
	}
}

func (s *state) applySettle(c *Settle) Result {
	q := s.queues[c.Queue]
	if q == nil || q.stream != nil {
		return Result{}
	}
	s.touch(q)
	var n uint64
	switch c.Kind {
	case Acknowledge:
		n = q.messages.RemoveRuns(c.Runs)
		s.counters.acknowledged += n
		s.steps.removed(MessageAcknowledged, "", q, c.Runs, n)
	case Reject:
		if q.rules.DeadLetter {
			n = s.rejectRuns(q, c.Runs)
		} else {
			n = q.messages.RemoveRuns(c.Runs)
			s.countDeaths(q, Rejected, n)
			s.steps.removed(MessageRejected, s.steps.deathReason(q, Rejected), q, c.Runs, n)
		}
		s.counters.rejected += n
	case Return, Requeue:
		for _, r := range c.Runs {
			for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
				s.requeue(q, at, c.Kind == Return || s.featureLevel < LevelRequeue)
				n++
			}
		}
		s.counters.returned += n
		s.enforceLimits(q)
	case Unclaim:
		for _, r := range c.Runs {
			for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
				if q.messages.Unclaim(at) {
					n++
				}
			}
		}
		s.enforceLimits(q)
	}
	return Result{Messages: n}
}
