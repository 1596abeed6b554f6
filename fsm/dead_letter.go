package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/death"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

// kill takes a rejected, expired or dropped message out of delivery. If the queue has a dead-letter
// exchange, the message stays until a DeadLetter command routes it; otherwise it is removed for why.
func (s *state) kill(q *queue, sequence uint64, reason Reason, why removal.Reason) {
	s.countDeaths(q, reason, 1)
	if s.steps.watch != nil {
		s.steps.killing(q, sequence, reason)
	}
	if !q.deadLetters(reason) {
		s.remove(q, sequence, why)
		return
	}
	q.messages.MarkDying(sequence, uint8(reason))
	s.counters.died++
	s.dying[q.number] = q
	if d := (Deadly{Command: s.entry.command, Queue: q.number}); len(s.entry.deadly) == 0 || s.entry.deadly[len(s.entry.deadly)-1] != d {
		s.entry.deadly = append(s.entry.deadly, d)
	}
	s.noteDying(q)
}

// noteDying tells the leader that q has dead letters to route.
func (s *state) noteDying(q *queue) {
	if !q.died {
		q.died = true
		s.entry.died = append(s.entry.died, q.number)
	}
}

// rejectRuns rejects the messages in the ascending runs, which dead-letters or removes them, and
// returns their number.
func (s *state) rejectRuns(q *queue, runs []Run, why removal.Reason) (n uint64) {
	for _, r := range runs {
		for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
			s.kill(q, at, Rejected, why)
			n++
		}
	}
	return n
}

// applyDeadLetter moves a message that awaits dead-lettering to the queues that the dead-letter
// exchange routes it to.
func (s *state) applyDeadLetter(c *DeadLetter) Result {
	p := &c.Message
	if p.Upload != 0 {
		defer s.uploads.Drop(p.Session, p.Upload)
	}
	q := s.dying[c.Queue]
	if q == nil {
		return Result{}
	}
	reason, ok := q.messages.DeathReason(c.Sequence)
	if !ok {
		return Result{}
	}
	if !s.uploads.HasBody(p) {
		return incompleteUpload(p)
	}
	body := s.uploads.Body(p)
	d := newDeath(q, Reason(reason), c, s.realNow())
	retained := s.retains(q, c.Sequence, Reason(reason))
	e, queues, stays := s.routeDeadLetter(q, retained, d, uint64(len(body)))
	if stays.Code != OK {
		return stays
	}
	s.steps.beginFrom(MessageDeadLettered, Reason(reason).String(), q, c.Sequence, p, body)
	defer s.steps.end(Result{})
	s.steps.becomes(q.rules.DeadExchange, d.Key, d.Properties)
	if e != nil {
		s.countPassage(len(queues))
		s.steps.routed(&s.router)
	}
	s.touch(q)
	routed := 0
	if e != nil {
		routed = s.storeDeadLetter(q, e, d, queues, body, retained)
	}
	why := removal.Forwarded
	if routed == 0 {
		// recordRouted has counted a duplicate, and a queue that dead-letters what it refuses has the message.
		if e == nil || len(s.router.duplicate) == 0 && !slices.ContainsFunc(queues, (*queue).deadLettersRefused) {
			why = removal.DeadLetterUnroutable
		}
		s.counters.deadUnrouted++
	} else {
		s.counters.deadLettered++
		if retained {
			s.entry.deaths.Confirmed++
		}
	}
	s.entry.position++
	s.removeDying(q, c.Sequence, why)
	s.finishDying(q)
	return Result{Routed: uint32(routed)}
}

// finishDying unlists a queue that has no dead letters left, and removes it if it was deleted.
func (s *state) finishDying(q *queue) {
	if q.messages.DyingLen() == 0 {
		delete(s.dying, q.number)
		if q.draining {
			s.removeQueue(q, removal.Deleted)
		}
	}
}

// newDeath returns the dead letter that the message of c becomes when it leaves q.
func newDeath(q *queue, reason Reason, c *DeadLetter, clock int64) *death.Letter {
	p := &c.Message
	return death.Record(
		&death.Message{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Deaths: c.Deaths},
		&death.Cause{Queue: q.name, Reason: reason.String(), Time: clock,
			OverrideKey: q.rules.OverrideDeadKey, Key: q.rules.DeadKey})
}

// storeDeadLetter stores a dead letter from q that was just routed through e. It returns the number
// of queues that accepted it or dropped it as a duplicate, including delay queues. checked says that
// the queues have capacity.
func (s *state) storeDeadLetter(q *queue, e *exchange, d *death.Letter, queues []*queue, body []byte, checked bool) (routed int) {
	routed = len(queues) + len(s.router.delays)
	s.delayRouted(&Publish{Exchange: e.name, RoutingKey: d.Key, Properties: d.Properties}, body)
	queues = slices.DeleteFunc(queues, func(to *queue) bool {
		return to.window.TracksQueue() && s.checkDuplicate(to.window, to, d.Properties)
	})
	refused := 0
	if len(queues) > 0 {
		letter := s.newContent(len(body))
		properties := StripBCC(d.Properties)
		*letter = msgstore.Content{Exchange: e.name, RoutingKey: d.Key, Properties: properties, Body: body, Deaths: d.Deaths,
			ID: s.messageID(s.entry.position), Transient: table.IsTransient(properties)}
		s.entry.bodies.Complete(letter)
		s.entry.capacityChecked = checked
		refused, _ = s.enqueue(queues, letter)
		s.entry.capacityChecked = false
		s.counters.routed += uint64(len(queues) - refused)
	}
	s.recordRouted(d.Properties, routed > 0 && refused == 0)
	s.enforceDedupLimit(q.vhost)
	return routed - refused
}

// routeDeadLetter returns the destinations of a dead letter whose body has the given size in bytes,
// or the reason why the message must stay in q. retained is the result of retains.
func (s *state) routeDeadLetter(q *queue, retained bool, d *death.Letter, body uint64) (e *exchange, queues []*queue, stays Result) {
	if q.rules.DeadLetter { // the policy that set the dead-letter exchange may have been removed in the meantime
		e = q.vhost.exchanges[q.rules.DeadExchange]
	}
	if e != nil {
		byDefault := func(name string) bool { return s.lacksOwnLimit(q.vhost.queues[name]) }
		queues = slices.DeleteFunc(s.route(e, d.Key, d.Properties, fromDeadLetter),
			func(to *queue) bool { return d.WouldCycle(to.name, byDefault) })
	}
	if e != nil && !s.hasSpaceForDeadLetter(q.vhost, queues) {
		return e, nil, q.vhost.refuseCopies()
	}
	if !retained {
		return e, queues, stays
	}
	if full := findFullQueue(queues, body, q); full != nil {
		return e, nil, refuse(QueueFull, "queue '%s' in vhost '%s' is full and cannot accept dead letters from queue '%s'",
			full.name, full.vhost.name, q.name)
	}
	if e == nil || len(queues)+len(s.router.delays)+len(s.router.duplicate) == 0 {
		return e, nil, refuse(NotFound, "dead letters from queue '%s' in vhost '%s' are unroutable", q.name, q.vhost.name)
	}
	return e, queues, stays
}

// hasSpaceForDeadLetter reports whether v's limits allow the dead letter that was just routed.
func (s *state) hasSpaceForDeadLetter(v *vhost, queues []*queue) bool {
	if len(s.router.delays) > 0 || len(queues) > 1 {
		return !v.isOverfull()
	}
	return len(queues) == 0 || v.mayGrowInto(queues[0])
}

// retains reports whether a dead letter stays in q until a queue accepts it. Only a queue's own delivery
// limit may drop a message, and that limit may have been set since the default one was exceeded. A
// deleted queue retains nothing.
func (s *state) retains(q *queue, sequence uint64, reason Reason) bool {
	if q.rules.RetainDeadLetters || q.draining || reason != DeliveryLimit || s.featureLevel < feature.DefaultDeliveryLimit {
		return q.rules.RetainDeadLetters
	}
	counts, separate := annotation.ParseCounts(s.failures.Get(q.annotationKey(sequence)))
	if !separate {
		counts.Failures = q.messages.DyingDeliveries(sequence)
	}
	return s.lacksOwnLimit(q) || int64(counts.Failures) <= q.rules.DeliveryLimit
}

// mayRetainDeadLetters reports whether routeDeadLetter can leave a message in q, whatever its reason.
func (q *queue) mayRetainDeadLetters() bool { return q.rules.RetainDeadLetters || q.vhost.isOverfull() }

// Stays reports whether a DeadLetter command for msg, as returned by ReadDying, would currently
// leave the message in its queue. Asking is cheaper than proposing an entry that has no effect.
func (m *Machine) Stays(number uint64, msg *Message) bool { return m.WhyStays(number, msg).Code != OK }

// WhyStays is like Stays, but returns the refusal: QueueFull if a destination is full, NotFound if
// there is none, PreconditionFailed if the route is too costly, and OK if the message would not stay.
func (m *Machine) WhyStays(number uint64, msg *Message) Result {
	if !m.mayStay(number, msg.Sequence) { // the usual case needs no exclusive lock
		return Result{}
	}
	m.mu.Lock() // routing writes to the objects it visits
	defer m.mu.Unlock()
	s := stateOf(m)
	q := s.dying[number]
	if q == nil {
		return Result{}
	}
	reason, ok := q.messages.DeathReason(msg.Sequence)
	if !ok {
		return Result{}
	}
	c := &DeadLetter{Deaths: msg.Deaths, Message: Publish{Exchange: msg.Exchange,
		RoutingKey: msg.RoutingKey, Properties: msg.Properties}}
	var stays Result
	if r := s.router.withinLimit(q.vhost, func() {
		d := newDeath(q, Reason(reason), c, s.realNow())
		_, _, stays = s.routeDeadLetter(q, s.retains(q, msg.Sequence, Reason(reason)), d, uint64(len(msg.Body)))
	}); r.Code != OK {
		return r
	}
	return stays
}

func (m *Machine) mayStay(number, sequence uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	q := s.dying[number]
	if q == nil {
		return false
	}
	reason, ok := q.messages.DeathReason(sequence)
	return ok && (q.mayRetainDeadLetters() || s.retains(q, sequence, Reason(reason)))
}

// DyingLen returns the number of a queue's messages that await dead-lettering, and whether the
// queue may retain any of them that no destination accepts.
func (m *Machine) DyingLen(number uint64) (n uint64, retained bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).dying[number]; q != nil {
		return q.messages.DyingLen(), q.mayRetainDeadLetters()
	}
	return 0, false
}

// DyingQueues returns, in ascending order, the numbers of the queues that have messages awaiting
// dead-lettering.
func (m *Machine) DyingQueues() (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for number := range stateOf(m).dying {
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return numbers
}

// DyingByVhost is like DyingQueues, but groups the queues by vhost number, in no particular order.
func (m *Machine) DyingByVhost() map[uint64][]uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	queues := map[uint64][]uint64{}
	for number, q := range stateOf(m).dying {
		queues[q.vhost.number] = append(queues[q.vhost.number], number)
	}
	return queues
}

// ReadDying returns a queue's messages that await dead-lettering, in order, starting at sequence
// from. It stops at count messages or the given bytes of bodies, but returns at least one message
// if there is one. It skips the messages in without, which must all be dying, and does not read
// their bodies. Properties include BCC. Errors are the same as for Read.
func (m *Machine) ReadDying(number, from uint64, without DyingSet, count, bytes int) (out []Message, err error) {
	var listed []Message
	err = listAndLoad(m, number, &listed, func(q *queue) (loads []msgstore.PendingRead) {
		listed, loads = q.messages.ListDying(from, without.set, count, max(bytes, 1))
		return loads
	})
	return listed, err
}

// Reason tells why a message is dead-lettered, as recorded in its x-death header.
type Reason uint8

// The reasons for dead-lettering a message. They must fit in two bits.
const (
	Rejected Reason = iota
	Expired
	MaxLength
	DeliveryLimit
)

func (r Reason) String() string {
	return [...]string{death.Rejected, "expired", "maxlen", death.DeliveryLimit}[r]
}

// DeathHandling is what a queue does with a message that is rejected, expires or exceeds a limit.
type DeathHandling uint8

// The values of DeathHandling.
const (
	Discard     DeathHandling = iota // the queue has no dead-letter exchange
	AtMostOnce                       // the dead letter is dropped if no queue accepts it
	AtLeastOnce                      // the dead letter is retained until it is accepted
)

// Deaths counts the messages that left delivery without an acknowledgement. The counts are neither
// hashed nor part of snapshots.
type Deaths struct {
	Messages [DeliveryLimit + 1][AtLeastOnce + 1]uint64 // by Reason and DeathHandling
	// Confirmed counts the dead letters of AtLeastOnce queues that another queue accepted.
	Confirmed uint64
}

// deadLetters reports whether q passes on the messages that die for a reason. The backlog of a queue for
// QoS 0 must not fill other queues.
func (q *queue) deadLetters(reason Reason) bool {
	return q.rules.DeadLetter && (!q.forQoS0 || reason == Rejected)
}

// countDeaths counts n messages of q for the current entry.
func (s *state) countDeaths(q *queue, reason Reason, n uint64) {
	handling := AtMostOnce
	if !q.deadLetters(reason) {
		handling = Discard
	} else if q.rules.RetainDeadLetters || reason == DeliveryLimit && s.lacksOwnLimit(q) {
		handling = AtLeastOnce
	}
	s.entry.deaths.Messages[reason][handling] += n
}

// Add adds other to d.
func (d *Deaths) Add(other *Deaths) {
	for reason := range d.Messages {
		for handling := range d.Messages[reason] {
			d.Messages[reason][handling] += other.Messages[reason][handling]
		}
	}
	d.Confirmed += other.Confirmed
}
