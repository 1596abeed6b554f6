package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/deliverat"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// An ordinary exchange routes a message with x-delay at once, and each queue keeps it as scheduled: see
// schedule.go. Any other delayed message waits in a delay queue and is routed when it is due, using the
// bindings that exist at that time. See delay_queue.go.

// delayHeader is the name x-delay as encoded in a field table, with its length prefix.
var delayHeader = []byte("\x07x-delay")

// mentionsDelay reports, without decoding the properties, whether they might have x-delay, x-delay-id
// or x-delay-cancel.
func mentionsDelay(properties []byte) bool {
	return table.HasHeaders(properties) && bytes.Contains(properties, delayHeader[1:])
}

// obeysDelayHeader reports whether e delays the messages that have x-delay.
func (e *exchange) obeysDelayHeader() bool {
	return !e.vhost.settings.DelayByExchange || e.kind == route.DelayedMessage
}

// routesDelayed reports whether e, which may be nil, routes the messages that it would otherwise delay.
func (s *state) routesDelayed(e *exchange) bool {
	return s.featureLevel >= feature.RoutedDelays && e != nil && e.obeysDelayHeader() && e.kind != route.DelayedMessage
}

// scheduleAll completes the route of a message that routesNow. If a destination cannot keep it as scheduled,
// the whole message waits at its first exchange.
func (r *router) scheduleAll() {
	if len(r.delays) > 0 || !allCanSchedule(r.queues) {
		r.delayAtFirst()
		return
	}
	for _, q := range r.queues {
		r.scheduled = append(r.scheduled, scheduledCopy{target: q, ms: r.delay})
	}
	r.queues = r.queues[:0]
	r.sortScheduled()
}

func allCanSchedule(queues []*queue) bool {
	return !slices.ContainsFunc(queues, func(q *queue) bool { return !q.canSchedule() })
}

// delayAtFirst replaces the route of a message with a delay at its first exchange. The message passes the
// other exchanges when it is due, so they must not remember it before.
func (r *router) delayAtFirst() {
	r.delays = append(r.delays[:0], r.exchanges[0])
	r.queues, r.exchanges, r.passed, r.duplicate = r.queues[:0], r.exchanges[:1], r.passed[:0], r.duplicate[:0]
}

// isFreshWithoutDelay reports whether a message that is not delayed has an x-delay, and no copied x-delay-id.
func isFreshWithoutDelay(properties []byte) bool {
	ms, ok := parseDelay(table.Headers(properties, nil))
	return ok && ms <= 0 && delayid.OriginOf(properties) == 0
}

// markDue returns the properties with which a scheduled message becomes ready. delayed says that it has
// waited for its x-delay.
func (s *state) markDue(properties []byte, delayed bool) []byte {
	if delayed {
		properties = negateDelay(properties, s.featureLevel)
	}
	return delayid.MarkReleased(properties, s.messageID(s.entry.position))
}

// awaitsDelay reports whether a message of the schedule queue q waits for its x-delay.
func (s *state) awaitsDelay(q *queue, properties []byte) bool {
	return s.featureLevel >= feature.RoutedDelays && (q.scheduleKey.admitted || !q.vhost.settings.DelayByExchange) &&
		delayOf(properties) > 0
}

// delayOf returns the message's delay in ms, or 0 if it has no valid delay.
func delayOf(properties []byte) int64 {
	if !table.HasHeaders(properties) || !bytes.Contains(properties, delayHeader) {
		return 0
	}
	if ms, ok := parseDelay(table.Headers(properties, nil)); ok && ms > 0 && ms <= table.MaxExpiration {
		return ms
	}
	return 0
}

// parseDelay returns the value of the x-delay header, which may be an integer, a float or a string.
func parseDelay(fields []table.Field) (ms int64, ok bool) {
	f := table.Find(fields, "x-delay")
	if f == nil {
		return 0, false
	}
	if ms, ok = f.Integer(); ok {
		return ms, true
	}
	if x, ok := f.Float(); ok {
		return int64(x), x > -table.MaxExpiration && x <= table.MaxExpiration
	}
	if f.Tag == 'S' || f.Tag == 'x' {
		ms, err := strconv.ParseInt(string(f.Value), 10, 64)
		return ms, err == nil
	}
	return 0, false
}

// negateDelay returns the properties with the x-delay header negated, which shows that the
// message's delay is over.
func negateDelay(properties []byte, level uint16) []byte {
	fields := table.Headers(properties, nil)
	ms, ok := parseDelay(fields)
	if !ok {
		return properties
	}
	negated := table.Field{Name: "x-delay", Tag: 'l', Value: binary.BigEndian.AppendUint64(nil, uint64(-ms))}
	if level >= feature.DelayType && int64(int32(-ms)) == -ms {
		negated.Tag, negated.Value = 'I', negated.Value[4:]
	}
	var encoded []byte
	for i := range fields {
		if f := &fields[i]; f.Name == "x-delay" {
			encoded = negated.Append(encoded)
		} else {
			encoded = f.Append(encoded)
		}
	}
	return table.WithHeaders(properties, encoded)
}

// delayRouted stores the message that was just routed in the delay queue of each exchange that
// delays it, and returns the last of those queues or nil.
func (s *state) delayRouted(p *Publish, body []byte) (q *queue) {
	for _, e := range s.router.delays {
		q = s.delayQueueOf(e)
		s.appendDelayed(q, p, body, s.router.delay, s.router.deliverAt)
		if replaced, identified := s.claimDelayID(e.delayScope()); identified {
			s.identifyLast(e.delayScope(), q, s.router.id, s.router.origin)
			s.discardCopies(replaced, removal.Replaced)
		}
		if q == e.vhost.delayed {
			s.countDelayed(e.vhost, e.name, 1)
		}
		s.counters.delayed++
	}
	return q
}

// appendDelayed appends a message that is due in ms milliseconds to the delay queue q. deliverAt
// names the header whose time that is, if any.
func (s *state) appendDelayed(q *queue, p *Publish, body []byte, ms int64, deliverAt string) {
	s.appendContent(q, s.delayedContent(p, body), ms, deliverAt)
}

func (s *state) delayedContent(p *Publish, body []byte) *msgstore.Content {
	c := s.newContent(len(body))
	*c = msgstore.Content{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties,
		Body: body, ID: s.messageID(s.entry.position)}
	s.entry.position++
	s.entry.bodies.Complete(c)
	return c
}

// appendContent is appendDelayed for a content that several delay queues may share.
func (s *state) appendContent(q *queue, c *msgstore.Content, ms int64, deliverAt string) {
	q.messages.Append(c, max(s.clock, 1)+ms)
	s.steps.delayed(q, c.ID, ms, deliverAt)
	s.enqueuedBytes += c.Size()
	s.touch(q)
}

// deadLettersRefused reports whether q dead-letters the messages that it refuses when it is full.
func (q *queue) deadLettersRefused() bool {
	return q.rules.Overflow == arguments.RejectDead && q.rules.DeadLetter
}

// wouldDrop reports whether q is full and would refuse a message whose delay is over without
// dead-lettering it. The message would be lost, because no publisher is waiting for the refusal.
func (q *queue) wouldDrop(properties []byte, body uint64, now int64) bool {
	return !q.deadLettersRefused() && !q.hasCapacity(1, body) && !q.window.Has(properties, now)
}

// retryBytesPerMS limits the rate, in body bytes per ms, at which delayed messages are retried.
const retryBytesPerMS = 8 << 10

// retryDelay returns the additional delay in ms for a message whose destination is full. Each retry
// passes through the log, so the delay grows with the backlog to keep retries below 1,000 messages
// and 8 MiB per second for each delay queue.
func (q *queue) retryDelay() int64 {
	return int64(max(1000, q.messages.Len(), q.messages.Bytes()/retryBytesPerMS))
}

func (s *state) applyRelease(c *Release) Result {
	p := &c.Message
	if p.Upload != 0 {
		defer s.uploads.Drop(p.Session, p.Upload)
	}
	q := s.queues[c.Queue]
	if q == nil || !q.isDelayQueue() {
		return Result{}
	}
	if !q.messages.IsDue(c.Sequence, s.clock) {
		return Result{}
	}
	if !s.uploads.HasBody(p) {
		return incompleteUpload(p)
	}
	body := s.uploads.Body(p)
	s.steps.beginFrom(MessageReleased, "", q, c.Sequence, p, body)
	defer s.steps.end(Result{})
	if q.scheduleKey != nil {
		return s.releaseScheduled(q, c, body)
	}
	if q.target != nil {
		return s.releaseDeferred(q, c)
	}
	if s.outlivedExchange(q, p.Exchange) {
		s.removeDelayed(q, c.Sequence, removal.ExchangeDeleted)
		s.counters.delayedDiscarded++
		return Result{Messages: 1}
	}
	var queues []*queue
	e := q.delayingExchange(p.Exchange)
	if e != nil {
		queues = s.route(e, p.RoutingKey, p.Properties, fromDelay)
		s.steps.routed(&s.router)
	}
	awaited := awaitedHeader(e, queues, p.Properties)
	if awaited != "" { // the offset of real time may have been corrected since the publish
		if ms := deliverat.Delay(p.Properties, awaited, s.realNow(), s.featureLevel); ms > 0 {
			return s.delayAgain(q, c, body, ms, awaited)
		}
	}
	if !q.vhost.mayCopy(len(queues)) ||
		slices.ContainsFunc(queues, func(q *queue) bool { return q.wouldDrop(p.Properties, uint64(len(body)), s.clock) }) {
		return s.delayAgain(q, c, body, q.retryDelay(), "")
	}
	if e != nil {
		s.countRoute(len(queues))
	}
	routed, why := uint32(len(queues)), removal.Forwarded
	if routed == 0 {
		if len(s.router.duplicate) == 0 || e == nil { // otherwise recordRouted counts it
			why = removal.DelayedUnroutable
		}
		s.counters.releasedUnrouted++
	}
	if s.dedup.Len() > 0 && e != nil {
		var full bool
		queues, full = s.filterDuplicates(queues, p.Properties, uint64(len(body)))
		s.recordRouted(p.Properties, routed > 0 && !full)
		s.enforceDedupLimit(q.vhost)
	}
	if len(queues) > 0 {
		m := s.newContent(len(body))
		properties := p.Properties
		if s.featureLevel < feature.WorkQueues || awaited == "" && delayOf(properties) > 0 {
			properties = negateDelay(properties, s.featureLevel)
		}
		if s.featureLevel >= feature.ScheduledJobs {
			properties = delayid.MarkReleased(properties, s.messageID(s.entry.position))
		}
		*m = msgstore.Content{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: properties, Body: body,
			ID: s.messageID(s.entry.position), Transient: table.IsTransient(properties)}
		s.entry.bodies.Complete(m)
		refused, _ := s.enqueue(queues, m) // a queue that refuses here dead-letters the message
		s.counters.routed += uint64(len(queues) - refused)
		routed -= uint32(refused)
	}
	s.entry.position++
	s.counters.released++
	s.removeDelayed(q, c.Sequence, why)
	if q == q.vhost.delayed && q.vhost.delayedByExchange[p.Exchange] > 0 {
		s.countDelayed(q.vhost, p.Exchange, -1)
	}
	return Result{Messages: 1, Routed: routed}
}

// delayAgain replaces a due message of q with one that has the same ID and is due in ms milliseconds.
func (s *state) delayAgain(q *queue, c *Release, body []byte, ms int64, deliverAt string) Result {
	to := q
	if q.scheduleKey != nil {
		to = s.scheduleQueueOf(q.target, *q.scheduleKey)
	}
	s.appendDelayed(to, &c.Message, body, ms, deliverAt)
	if id, origin, ok := s.delayIDs.At(delayid.Place{Queue: q.number, Sequence: c.Sequence}); ok {
		s.identifyLast(q.delayScope(), to, id, origin)
	}
	if q.scheduleKey != nil && q.messages.Deliveries(c.Sequence) > 0 {
		to.messages.CountDelivery(to.messages.Last(), false)
	}
	s.removeDelayed(q, c.Sequence, removal.Forwarded)
	return Result{Messages: 1}
}

func (s *state) removeDelayed(q *queue, sequence uint64, why removal.Reason) {
	s.remove(q, sequence, why)
	s.pruneDelayed(q)
}

// pruneDelayed must follow the removal of messages from the delay queue q.
func (s *state) pruneDelayed(q *queue) {
	q.messages.PruneSchedule()
	s.touch(q)
	if q.scheduleKey != nil && q.messages.Len() == 0 {
		s.deleteQueue(q, removal.Deleted)
	}
}
