package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/deliverat"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// A queue keeps a message as scheduled until its x-delay ends, or until the time in the queue's
// deliver-at-header. The message is routed only once, and the queue's rules apply when it is due. See
// schedule_queue.go.

// scheduledCopy is a queue for which the message that was just routed is ms early.
type scheduledCopy struct {
	target *queue
	ms     int64
	header string // that has the due time; "" for x-delay
}

func (q *queue) canSchedule() bool { return q.stream == nil && q.mqtt == nil && !q.isDelayQueue() }

// separateEarly moves the queues for which the message is early from r.queues to r.scheduled. now is
// the real time in Unix ms.
func (r *router) separateEarly(properties []byte, now int64, level uint16) {
	header, ms := "", int64(0)
	r.queues = slices.DeleteFunc(r.queues, func(q *queue) bool {
		if q.rules.DeliverAtHeader == "" {
			return false
		}
		if q.rules.DeliverAtHeader != header {
			header = q.rules.DeliverAtHeader
			ms = deliverat.Delay(properties, header, now, level)
		}
		if ms == 0 {
			_, value, _ := table.Header(properties, header)
			r.alreadyDue, r.pastDue = true, r.pastDue || len(value) > 0
			return false
		}
		r.scheduled = append(r.scheduled, scheduledCopy{q, ms, header})
		return true
	})
	r.sortScheduled()
}

func (r *router) sortScheduled() {
	slices.SortFunc(r.scheduled, func(a, b scheduledCopy) int { return cmp.Compare(a.target.number, b.target.number) })
}

// scheduleRouted stores the scheduled copies of the message that was just routed from e, and returns
// the last of their schedule queues.
func (s *state) scheduleRouted(e *exchange, p *Publish, body []byte) (q *queue) {
	c, in := s.delayedContent(p, body), e.delayScope()
	replaced, identified := s.claimDelayID(in)
	for _, early := range s.router.scheduled {
		q = s.scheduleQueueOf(early.target, scheduleKey{exchange: e.name})
		s.appendContent(q, c, early.ms, early.header)
		if identified {
			s.identifyLast(in, q, s.router.id, s.router.origin)
		}
		s.counters.delayed++
	}
	s.copiedBytes += uint64(len(s.router.scheduled)-1) * c.Size()
	s.discardCopies(replaced, removal.Replaced)
	return q
}

// scheduleAdmitted makes a message that has been in a queue a scheduled one of target, due in ms, and
// returns its schedule queue.
func (s *state) scheduleAdmitted(target *queue, p *Publish, ms int64) *queue {
	q := s.admittedQueueOf(target, p)
	s.appendDelayed(q, p, s.uploads.Body(p), ms, "")
	s.counters.delayed++
	return q
}

func (s *state) admittedQueueOf(target *queue, p *Publish) *queue {
	return s.scheduleQueueOf(target, scheduleKey{exchange: p.Exchange, admitted: true})
}

// earlyBy returns the ms for which q must keep a message that is not being published, at a time on the
// cluster clock. A negative x-delay shows that this header, which takes precedence, has decided.
func (s *state) earlyBy(q *queue, properties []byte, now int64) int64 {
	if q.rules.DeliverAtHeader == "" || s.featureLevel < feature.ScheduledJobs {
		return 0
	}
	ms := deliverat.Delay(properties, q.rules.DeliverAtHeader, now+s.realTime.Offset(now), s.featureLevel)
	if ms > 0 && mentionsDelay(properties) {
		if delay, _ := parseDelay(table.Headers(properties, nil)); delay < 0 {
			return 0
		}
	}
	return ms
}

// Schedules reports whether a queue has deliver-at-header. Applied.Limited lists a queue that changes it.
func (m *Machine) Schedules(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	return q != nil && q.rules.DeliverAtHeader != ""
}

// IsEarly reports whether a queued message needs a Schedule instead of a delivery, at a time on the
// cluster clock. A dead letter never does.
func (m *Machine) IsEarly(queue uint64, msg *Message, now int64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	return q != nil && msg.Deaths == 0 && stateOf(m).earlyBy(q, msg.Properties, now) > 0
}

// AreEarly applies IsEarly to some of the given messages of a queue, at least to the first. It reads
// about that many bytes, and no large body. A corrupt message is not early.
func (m *Machine) AreEarly(number uint64, runs []Run, bytes int, now int64) (early map[uint64]bool, err error) {
	early = map[uint64]bool{}
	for _, run := range runs {
		var messages []Message
		next := run.From
		err = listAndLoad(m, number, &messages, func(q *queue) (loads []msgstore.PendingRead) {
			messages, next, loads = q.messages.ListHeads(run.From, int(run.To-run.From+1), bytes, func(uint8, int) {})
			return loads
		})
		if err != nil && !isPartial(err) {
			return nil, err
		}
		for sequence := run.From; sequence < next && sequence <= run.To; sequence++ {
			early[sequence] = false
		}
		for i := range messages {
			if msg := &messages[i]; msg.Sequence <= run.To {
				early[msg.Sequence], bytes = m.IsEarly(number, msg, now), bytes-len(msg.Properties)-len(msg.Body)
			}
		}
		if bytes <= 0 {
			break
		}
	}
	return early, nil
}

func (s *state) applySchedule(c *Schedule) Result {
	p := &c.Message
	if p.Upload != 0 {
		defer s.uploads.Drop(p.Session, p.Upload)
	}
	q := s.queues[c.Queue]
	if q == nil || !q.messages.IsLive(c.Sequence) {
		return Result{}
	}
	ms := s.earlyBy(q, p.Properties, s.clock)
	if ms == 0 {
		return Result{}
	}
	if !s.uploads.HasBody(p) {
		return incompleteUpload(p)
	}
	r := Result{Messages: 1}
	if q.messages.IsClaimed(c.Sequence) {
		r.Routed = 1
	}
	s.steps.beginFrom(MessageMoved, "it is early", q, c.Sequence, p, s.uploads.Body(p))
	defer s.steps.end(Result{})
	to := s.scheduleAdmitted(q, p, ms)
	if q.messages.Deliveries(c.Sequence) > 0 || q.mayHaveDelivered(c.Sequence) {
		to.messages.CountDelivery(to.messages.Last(), false)
	}
	s.remove(q, c.Sequence, removal.Forwarded)
	s.counters.moved++
	s.touch(q)
	return r
}

// releaseScheduled moves a due message of the schedule queue q to its target. As for a deferred
// message, the leader has found capacity. A refusal would let busy publishers keep the message out.
func (s *state) releaseScheduled(q *queue, c *Release, body []byte) Result {
	p, target := c.Message, q.target
	delayed := s.awaitsDelay(q, p.Properties)
	if header := target.rules.DeliverAtHeader; header != "" && !delayed { // the offset of real time may have been corrected
		if ms := deliverat.Delay(p.Properties, header, s.realNow(), s.featureLevel); ms > 0 {
			return s.delayAgain(q, c, body, ms, header)
		}
	}
	s.entry.capacityChecked = !target.deadLettersRefused()
	fresh := []*queue{target}
	if !q.scheduleKey.admitted {
		fresh, _ = s.filterDuplicates(fresh, p.Properties, uint64(len(body)))
	}
	if len(fresh) > 0 {
		p.Properties = s.markDue(p.Properties, delayed)
		sequence := target.messages.NextSequence()
		s.enqueueRouted(target, &p)
		if q.messages.Deliveries(c.Sequence) > 0 && target.messages.CountDelivery(sequence, true) {
			s.recordCounts(target, sequence, annotation.Counts{Unseen: 1})
		}
	}
	s.entry.capacityChecked = false
	s.awaitNextConsumer(target)
	s.touch(target)
	s.counters.released++
	s.removeDelayed(q, c.Sequence, removal.Forwarded)
	return Result{Messages: 1, Routed: 1}
}

// moveScheduled is move for a message of the schedule queue q.
func (s *state) moveScheduled(q *queue, m *Moved, limits *moveLimits) Result {
	p, to := &m.Message, s.queues[m.To]
	due, live := q.messages.ExpiryOf(m.Sequence)
	switch {
	case !live:
		return Result{}
	case !s.uploads.HasBody(p):
		return incompleteUpload(p)
	case to == nil || to.vhost != q.vhost:
		return deletedQueue(m.To)
	case to == q.target:
		return alreadyInQueue(to)
	case !to.canSchedule():
		return refuseScheduled(to)
	}
	if r := limits.checkScheduled(to, s.sizeOf(p, 1).Bodies); r.Code != OK {
		return r
	}
	s.steps.beginFrom(MessageMoved, "", q, m.Sequence, p, s.uploads.Body(p))
	defer s.steps.end(Result{})
	admitted := s.admittedQueueOf(to, p)
	s.appendDelayed(admitted, p, s.uploads.Body(p), due-max(s.clock, 1), "")
	if id, origin, ok := s.delayIDs.At(delayid.Place{Queue: q.number, Sequence: m.Sequence}); ok && s.featureLevel >= feature.DueTimes {
		s.identifyLast(admitted.delayScope(), admitted, id, origin)
	}
	s.removeDelayed(q, m.Sequence, removal.Forwarded)
	s.counters.routed++
	s.counters.moved++
	return Result{Routed: 1}
}

func refuseScheduled(q *queue) Result {
	return refuse(PreconditionFailed, "'%s' in vhost '%s' is a stream or belongs to MQTT, and cannot keep scheduled messages",
		q.name, q.vhost.name)
}

// discardScheduled removes the scheduled messages of q, and returns their number.
func (s *state) discardScheduled(q *queue, why removal.Reason) (n uint64) {
	for _, part := range q.scheduled.sorted() {
		n += part.messages.Len()
		s.deleteQueue(part, why)
	}
	return n
}
