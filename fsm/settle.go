package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

// The index counts every requeue of a message, because that count identifies a delivery across leaders
// (rule 28). From a message's first Requeue or Unseen on, state.failures counts its failed and its
// unseen deliveries separately. If that table was full, the message's earlier requeues count as unseen.

// requeue makes a live message ready again, unless a failure exceeds its delivery limit.
func (s *state) requeue(q *queue, sequence uint64, kind SettleKind) {
	failed := kind == Return || s.featureLevel < LevelRequeue
	unseen := !failed && kind == Unseen
	counts, separate := annotation.ParseCounts(s.failures.Get(q.annotationKey(sequence)))
	unknown := !separate && sequence <= q.uncountedUpto
	if unknown {
		counts.Unseen = q.messages.Deliveries(sequence)
	} else if !separate {
		counts.Failures = q.messages.Deliveries(sequence)
	}
	if failed {
		counts.Failures = min(counts.Failures+1, msgstore.MaxDeliveryCount)
	} else if unseen {
		counts.Unseen = min(counts.Unseen+1, msgstore.MaxDeliveryCount)
	}
	if separate || (!failed || unknown) && q.takesAnnotations() { // a change of only Failures does not grow the entry
		separate = s.recordCounts(q, sequence, counts) || separate
	}
	q.messages.Unclaim(sequence)
	q.messages.CountDelivery(sequence, s.featureLevel >= LevelSessions)
	requeues := q.messages.Deliveries(sequence)
	if !separate && !unknown { // also if the table is full
		counts.Failures = requeues
	}
	if limit := s.deliveryLimit(q); failed && limit >= 0 && int64(counts.Failures) > limit {
		s.kill(q, sequence, DeliveryLimit, removal.DeliveryLimit)
		s.counters.overDeliveryLimit++
		return
	}
	wait := int64(0)
	if !unseen { // the index's count cycles, so it may be the lower one
		wait = q.rules.Retry.WaitAfter(failed, counts.Failures, max(requeues, counts.Unseen+1)-counts.Unseen)
	}
	s.steps.requeued(q, sequence, wait)
	if wait > 0 {
		q.messages.Postpone(sequence, max(s.clock, 1)+wait)
	} else if s.featureLevel >= feature.ClaimsExempt {
		q.claimNext(sequence)
	}
}

// recordCounts is putCounts for a requeue. If the table is full, it returns false, and q remembers that
// the message may have requeues that were no failures.
func (s *state) recordCounts(q *queue, sequence uint64, n annotation.Counts) bool {
	err := s.putCounts(q, sequence, n)
	if err != nil && s.featureLevel >= feature.Guards {
		q.uncountedUpto = max(q.uncountedUpto, sequence)
	}
	return err == nil
}

// putCounts stores the counts of a message until it leaves q.
func (s *state) putCounts(q *queue, sequence uint64, n annotation.Counts) error {
	if err := s.failures.Put(q.vhost.number, q.annotationKey(sequence), n.Fields(), 0); err != nil {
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
		if n, ok := annotation.ParseCounts(s.failures.Get(q.annotationKey(m.Sequence))); ok {
			m.DeliveryCount, m.Uncounted = n.Failures, m.DeliveryCount-n.Failures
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
		n = s.removeRuns(q, c.Runs, removal.Acknowledged)
		s.counters.acknowledged += n
		s.steps.removed(MessageAcknowledged, "", q, c.Runs, n)
	case Undeliverable:
		n = s.removeRuns(q, c.Runs, removal.ShovelUnroutable)
		s.counters.discarded += n
		s.steps.removed(MessageDeleted, "the destination of a shovel has no queue for it", q, c.Runs, n)
	case Reject:
		why := removal.Rejected
		if q.mqtt != nil { // Warren rejects it, because MQTT clients cannot
			why = removal.Undeliverable
		}
		if q.rules.DeadLetter {
			n = s.rejectRuns(q, c.Runs, why)
		} else {
			n = s.removeRuns(q, c.Runs, why)
			s.countDeaths(q, Rejected, n)
			s.steps.removed(MessageRejected, s.steps.deathReason(q, Rejected), q, c.Runs, n)
		}
		s.counters.rejected += n
	case Return, Requeue, Unseen:
		why := q.evictionReason()
		for _, r := range c.Runs {
			for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
				s.requeue(q, at, c.Kind)
				n++
			}
		}
		s.counters.returned += n
		s.enforceLimits(q, why)
	case Unclaim:
		why := q.evictionReason()
		for _, r := range c.Runs {
			for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
				if q.messages.Unclaim(at) {
					n++
				}
			}
		}
		s.enforceLimits(q, why)
	}
	return Result{Messages: n}
}

// uncountedImages holds the uncountedUpto of queues, ascending by queue.
type uncountedImages []uncountedImage

type uncountedImage struct{ Queue, Upto uint64 }

func (i *uncountedImages) capture(v *saver) {
	for _, q := range v.queues {
		if q.uncountedUpto != 0 {
			*i = append(*i, uncountedImage{Queue: q.fixed.number, Upto: q.uncountedUpto})
		}
	}
}

func (i *uncountedImages) renumber(by offsets) {
	for n := range *i {
		(*i)[n].Queue += by.object
	}
}

func (i *uncountedImages) load(l *loader) error {
	for _, u := range *i {
		if q := l.newQueues.find(u.Queue); q != nil {
			q.uncountedUpto = u.Upto
		}
	}
	return nil
}
