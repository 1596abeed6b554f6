package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
)

const (
	// contentBatch is the number of msgstore.Content structs allocated together. The whole batch
	// stays in memory while any of them is in use or still unassigned.
	contentBatch = 32
	// largeBodyBytes is the body size from which a message's msgstore.Content is allocated on its
	// own. In a shared allocation, other messages would keep the large body in memory after it is
	// consumed.
	largeBodyBytes = 64 << 10
)

// partiallyRefused is set in outcome.routed if some queues accepted the publish and others refused
// it.
const partiallyRefused = 1 << 31

// maxPropertyBytes limits the encoded properties of a message.
const maxPropertyBytes = 1 << 20

// Limits of the deduplication of publishes (rule 5).
const (
	MaxProducers   = producer.Max
	ProducerWindow = producer.Window // sequences below a producer's highest whose outcomes are kept
	ProducerIdle   = producer.Idle   // ms for which a producer is tracked after its last publish
)

// checkPublish returns the exchange of a publish, or a refusal. highest is its producer's highest
// sequence, or 0.
func (s *state) checkPublish(p *Publish, highest uint64) (*exchange, Result) {
	v := s.vhosts[p.Vhost]
	if v == nil {
		return nil, command.NoVhost(p.Vhost)
	}
	e := v.exchanges[p.Exchange]
	switch {
	case e == nil:
		return nil, noExchange(v, p.Exchange)
	case e.internal:
		return nil, refuse(AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", p.Exchange, v.name)
	case len(p.RoutingKey) > MaxNameBytes:
		return nil, refuse(PreconditionFailed, "a routing key of %d bytes is longer than %d", len(p.RoutingKey), MaxNameBytes)
	case len(p.Producer) > MaxProducerBytes:
		return nil, refuse(PreconditionFailed, "a producer ID of %d bytes is longer than %d", len(p.Producer), MaxProducerBytes)
	case len(p.Properties) > maxPropertyBytes:
		return nil, refuse(ContentTooLarge, "properties of %d bytes are longer than %d", len(p.Properties), maxPropertyBytes)
	case len(p.Producer) > 0 && producer.TooOld(highest, p.Sequence):
		return nil, refuse(SequenceTooOld, "sequence %d is more than %d below the producer's highest sequence %d, so its outcome is no longer known", p.Sequence, ProducerWindow, highest)
	}
	if table.MayHaveCC(p.Properties) {
		if r := CheckProperties(p.Properties); r.Code != OK {
			return nil, r
		}
	}
	if !s.uploads.HasBody(p) {
		return nil, s.refuseIncomplete(v, p)
	}
	return e, Result{}
}

// applyPublish routes one message. Its upload, if any, is dropped regardless of the result (rule
// 7).
func (s *state) applyPublish(p *Publish) Result { return s.publishExcept(p, nil) }

// publishExcept is applyPublish without the queues that w withholds. w may be nil.
func (s *state) publishExcept(p *Publish, w *withholding) (result Result) {
	if s.steps.watch != nil {
		s.steps.beginPublish(s.vhosts[p.Vhost], p, &s.uploads)
	}
	if s.steps.routing {
		defer func() { s.steps.end(result) }()
	}
	if p.Upload != 0 {
		defer s.uploads.Drop(p.Session, p.Upload)
	}
	var known producer.History
	var highest uint64
	if len(p.Producer) > 0 {
		known = s.findProducer(p.Vhost, p.Producer)
		highest = known.Highest()
		if routed, ok := known.Outcome(p.Sequence); ok && !producer.TooOld(highest, p.Sequence) {
			s.counters.duplicates++
			s.producers.Touch(known, s.clock)
			r := Result{Routed: routed}
			if routed&partiallyRefused != 0 {
				r = queueFull(routed &^ partiallyRefused)
			}
			r.Duplicate = true
			return r
		}
	}
	e, r := s.checkPublish(p, highest)
	if r.Code != OK {
		return r
	}
	e.traffic.countIn(s.clock)
	if window := e.publishWindow(); window != nil && !s.cancels(p.Properties) && s.checkDuplicate(window, nil, p.Properties) {
		if len(p.Producer) > 0 {
			s.recordPublish(known, e.vhost, p, 1)
		}
		return Result{Duplicate: true, Routed: 1}
	}
	if r = s.checkVhostBytes(e, p); r.Code != OK {
		return r
	}
	queues := s.route(e, p.RoutingKey, p.Properties, fromPublisher)
	if (s.router.identified || len(s.router.scheduled) > 0) && !s.entry.capacityChecked {
		if r = s.checkDelayLimits(new(delayGrowth), e); r.Code != OK {
			return r
		}
	}
	s.entry.refusedBy = nil
	died := s.counters.died
	routed, refused, longest := s.storeRouted(e, p, queues, w)
	s.enforceDedupLimit(e.vhost)
	if r = (Result{Routed: routed}); refused == 0 {
		s.counters.published++
		if routed == 0 && len(s.router.duplicate) > 0 && s.featureLevel >= feature.FullTrash {
			r.Messages = 1
		}
		if len(p.Producer) > 0 {
			s.recordPublish(known, e.vhost, p, routed)
		}
	} else {
		r = queueFull(routed)
		if q := s.entry.refusedBy; q != nil {
			r.Queue = q.number
		}
		// Record a partly accepted publish, so that a retry does not duplicate the accepted copies.
		if (routed > 0 || s.counters.died > died) && len(p.Producer) > 0 {
			s.recordPublish(known, e.vhost, p, routed|partiallyRefused)
		}
	}
	if longest != nil {
		r.Longest = Backlog{Queue: longest.number, Bytes: longest.messages.Bytes(), Stored: longest.messages.StoredBytes()}
	}
	return r
}

// storeRouted appends the message that was just routed to its queues, except those that are full or
// drop it as a duplicate, and to the delay queues of the exchanges that delay it. routed counts the
// delayed, scheduled and deferred copies and the queues that dropped it as a duplicate too, or what a
// cancellation has removed. longest is the accepting queue with the most bytes.
func (s *state) storeRouted(e *exchange, p *Publish, queues []*queue, w *withholding) (routed uint32, refused int, longest *queue) {
	body := s.uploads.Body(p)
	s.countRoute(len(queues) + len(s.router.scheduled))
	if s.steps.routing {
		s.steps.routed(&s.router)
	}
	if s.router.cancels {
		return s.cancelDelayed(e, p), 0, nil
	}
	if w != nil {
		queues = w.filter(queues, uint64(len(body)))
	}
	routed = uint32(len(queues) + len(s.router.delays) + len(s.router.scheduled))
	if s.entry.deferring {
		queues = s.deferCopies(queues, p, body)
	}
	if len(s.router.delays) > 0 {
		longest = s.delayRouted(p, body)
	}
	if len(s.router.scheduled) > 0 {
		longest = s.scheduleRouted(e, p, body)
	}
	position := s.entry.position
	if len(queues) > 0 || routed == 0 { // each delayed copy has a position of its own
		s.entry.position++
	}
	if s.dedup.Len() > 0 {
		var full bool
		queues, full = s.filterDuplicates(queues, p.Properties, uint64(len(body)))
		accepted := routed > 0 && !full && (w == nil || len(w.withheld) == 0)
		s.recordRouted(p.Properties, accepted)
		if accepted {
			s.dedup.RecordSeen(e.publishWindow(), p.Properties, s.clock)
		}
	}
	if len(queues) == 0 {
		return routed, 0, longest
	}
	c := s.newContent(len(body))
	*c = msgstore.Content{Exchange: e.name, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: body,
		ID: s.messageID(position), Transient: table.IsTransient(p.Properties)}
	if (s.router.alreadyDue || s.router.pastDue) && mentionsDelay(p.Properties) {
		c.Properties = delayid.MarkReleased(p.Properties, c.ID)
	}
	s.entry.bodies.Complete(c)
	refused, longest = s.enqueue(queues, c)
	s.counters.routed += uint64(len(queues) - refused)
	if s.router.pastDue && refused == 0 && len(s.router.scheduled)+len(s.router.delays) == 0 {
		s.replaceWithDue(e, p)
	}
	return routed - uint32(refused), refused, longest
}

// enqueue appends the message c to all the queues, which share it. It returns the number of full
// queues that refused it, and the accepting queue with the most bytes.
func (s *state) enqueue(queues []*queue, c *msgstore.Content) (refused int, longest *queue) {
	ttl, _, limited := table.Expiration(c.Properties)
	if !limited {
		ttl = -1
	}
	return s.enqueueUntil(queues, c, s.expiry(ttl))
}

// enqueueUntil is enqueue with a given Message.Expires.
func (s *state) enqueueUntil(queues []*queue, c *msgstore.Content, expires int64) (refused int, longest *queue) {
	now := max(s.clock, 1)
	priority, hasPriority := table.Priority(c.Properties)
	var persistent *msgstore.Content // persistent copy of a transient message, for quorum queues (rule 9)
	var qos0 msgstore.Sizes
	if len(queues) > 0 {
		qos0 = queues[0].vhost.usage.qos0
	}
	for _, q := range queues {
		limited := q.rules.Limited()
		if limited && !s.entry.capacityChecked && !q.hasCapacity(1, uint64(c.BodySize())) && !s.waivesLimits(q) {
			s.refuseMessage(q, c)
			refused++
			continue
		}
		if limited {
			q.evictsFor = q.evictionReason()
		}
		code := uint8(0)
		if hasPriority && q.rules.Highest > 0 {
			code = q.rules.Code(priority)
		}
		expires := expires
		if q.stream != nil { // a message's own TTL would leave a gap
			expires = 0
			q.stream.appended++
		}
		if c.Transient && q.alwaysPersistent {
			if persistent == nil {
				persistent = s.newContent(len(c.Body))
				*persistent = *c
				persistent.Transient = false
			}
			q.messages.Enqueue(code, persistent, now, expires)
		} else {
			q.messages.Enqueue(code, c, now, expires)
		}
		if s.steps.routing {
			s.steps.appended(MessageStored, "", q, c.ID)
		}
		s.enqueuedBytes += c.Size()
		s.touch(q)
		if q.window.TracksQueue() && s.featureLevel >= feature.QueueDeduplication {
			s.dedup.RecordQueued(q.window, c.Properties, s.clock)
		}
		if limited {
			q.claimNext(q.messages.Last())
			s.entry.dropped += int(s.trim(q, minDropped, q.evictsFor))
		}
		switch {
		case q.stream != nil && q.exceedsRetention(): // it has stopped growing, and must not hide a queue that grows
		case q.forQoS0 && q.messages.StoredBytes() > q.mqtt.Limit: // likewise
		case longest == nil || q.messages.Bytes() > longest.messages.Bytes():
			longest = q
		case q.messages.Bytes() == longest.messages.Bytes():
			longest = older(longest, q)
		}
		s.noteGrown(q)
	}
	s.copiedBytes += uint64(max(len(queues)-refused-1, 0)) * c.Size()
	if len(s.overfull) > 0 {
		s.trimOverfull(queues)
	}
	if len(queues) > 0 {
		s.trimGrownQoS0(queues, qos0)
		s.enforceDedupLimit(queues[0].vhost)
	}
	return refused, longest
}

func (s *state) noteGrown(q *queue) {
	if !q.grown {
		q.grown = true
		s.entry.grown = append(s.entry.grown, q.number)
	}
}

// newContent allocates the content of a message whose body has the given size.
func (s *state) newContent(body int) *msgstore.Content {
	if body >= largeBodyBytes {
		return new(msgstore.Content)
	}
	if len(s.spare) == 0 {
		s.spare = make([]msgstore.Content, contentBatch)
	}
	c := &s.spare[0]
	s.spare = s.spare[1:]
	return c
}

// applyTransaction validates every publish before the first takes effect (rule 8). An earlier
// publish can invalidate a later one only by advancing a producer's sequence or by using the same
// upload, so the validation loop tracks both.
func (s *state) applyTransaction(c *Transaction) Result {
	type uploadKey struct {
		session Session
		number  uint64
	}
	type producerKey struct {
		vhost uint64
		id    string
	}
	highest, used := map[producerKey]uint64{}, map[uploadKey]bool{}
	size := 0
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		id := producerKey{s.producerScope(p.Vhost), string(p.Producer)}
		top := max(highest[id], s.findProducer(p.Vhost, p.Producer).Highest())
		key := uploadKey{p.Session, p.Upload}
		_, r := s.checkPublish(p, top)
		size += len(p.Body)
		if size > MaxTransactionBytes {
			r = refuse(PreconditionFailed, "transaction exceeds %d bytes", MaxTransactionBytes)
		}
		if p.Upload != 0 && used[key] {
			r = refuse(PreconditionFailed, "upload %d is published twice", p.Upload)
		}
		if r.Code != OK {
			s.uploads.DropTransaction(c)
			return r
		}
		used[key] = true
		highest[id] = max(top, p.Sequence)
	}
	if full := s.findFullQueueForTx(c); full != nil {
		s.uploads.DropTransaction(c)
		return refuse(QueueFull, "queue '%s' in vhost '%s' does not have capacity for the transaction's messages", full.name,
			full.vhost.name)
	}
	if full, limit := s.findFullVhostForTx(c); full != nil {
		s.uploads.DropTransaction(c)
		return refuse(QueueFull, "the transaction's messages would exceed the limit of vhost '%s' (%s)", full.name, limitTable[limit].name)
	}
	if r := s.checkDelayLimitsForTx(c); r.Code != OK {
		s.uploads.DropTransaction(c)
		return r
	}
	s.entry.capacityChecked = true
	defer func() { s.entry.capacityChecked = false }()
	r := Result{Parts: make([]Result, 0, len(c.Operations))}
	for i, o := range c.Operations {
		s.entry.part = i
		r.Parts = append(r.Parts, s.dispatch(o))
	}
	return r
}

// hasTakenEffect reports whether p repeats a sequence that its producer has already published (rule
// 5).
func (s *state) hasTakenEffect(p *Publish) bool {
	_, duplicate := s.findProducer(p.Vhost, p.Producer).Outcome(p.Sequence)
	return duplicate
}
