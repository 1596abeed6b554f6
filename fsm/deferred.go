package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// A PublishOrDefer stores the copies for a full queue, the target, in a deferral queue. That is a delay
// queue whose messages are due once the target has capacity for them, and are not routed again. It
// exists while it has messages, and is deleted with its target. Its arguments name the exchange of
// its first message and the target.

// deferralTargetArgument is the second argument of a deferral queue, which names its target.
const deferralTargetArgument = "queue"

// deferralIndex lists a vhost's deferral queues by the name of their exchange. The zero value is empty.
type deferralIndex struct {
	byExchange map[string]map[*queue]bool
	count      int
}

// deferralNames returns the arguments of a delay queue. target is "" unless it is a deferral queue.
func (q *queue) deferralNames() (exchange, target string) {
	var two [2]table.Field
	if fields, _ := table.Parse(q.arguments, two[:0]); len(fields) == 2 && fields[1].Name == deferralTargetArgument {
		return string(fields[0].Value), string(fields[1].Value)
	}
	return "", ""
}

func (x *deferralIndex) add(q, target *queue) {
	if target == nil || target.deferral != nil { // only in a forged backup, which checkDerived then refuses
		return
	}
	exchange, _ := q.deferralNames()
	if x.byExchange == nil {
		x.byExchange = map[string]map[*queue]bool{}
	}
	if x.byExchange[exchange] == nil {
		x.byExchange[exchange] = map[*queue]bool{}
	}
	x.byExchange[exchange][q] = true
	x.count++
	q.target, target.deferral = target, q
}

func (x *deferralIndex) remove(q *queue) {
	exchange, _ := q.deferralNames()
	delete(x.byExchange[exchange], q)
	if len(x.byExchange[exchange]) == 0 {
		delete(x.byExchange, exchange)
	}
	x.count--
	q.target.deferral = nil
}

func (s *state) applyPublishOrDefer(c *PublishOrDefer) Result {
	defer s.uploads.DropTransaction(&c.Transaction)
	s.entry.deferring = true
	defer func() { s.entry.deferring = false }()
	parts, shared := make([]Result, len(c.Operations)), map[*exchange]bool{}
	for i, o := range c.Operations {
		s.entry.part = i
		if i > 0 && parts[i-1].Code != OK {
			parts[i] = parts[i-1]
		} else if p, ok := o.(*Publish); !ok {
			parts[i] = refuse(CommandInvalid, "only publishes can be deferred")
		} else if full := s.findRefusingQueue(c, p, shared); full != nil {
			s.steps.refused, s.steps.full = p, full
			parts[i] = refuse(QueueFull, "queue '%s' in vhost '%s' is full", full.name, full.vhost.name)
		} else {
			parts[i] = s.applyPublish(p)
		}
		if parts[0].Code != OK {
			return parts[0]
		}
	}
	return Result{Parts: parts}
}

// findRefusingQueue returns a destination of p for which no copy may be deferred, or nil. shared caches
// leadsBeyond for the command.
func (s *state) findRefusingQueue(c *PublishOrDefer, p *Publish, shared map[*exchange]bool) (full *queue) {
	v := s.vhosts[p.Vhost]
	if v == nil || len(s.refusing)+v.deferrals.count == 0 || !s.uploads.HasBody(p) {
		return nil
	}
	e := v.exchanges[p.Exchange]
	for _, q := range s.route(e, p.RoutingKey, p.Properties, fromPublisher) {
		if d := q.deferral; d != nil && d.messages.Len() >= c.Messages && d.messages.StoredBytes() >= c.Bytes {
			full = older(full, q)
		} else if !q.hasCapacity(1, s.uploads.BodyBytes(p)) {
			if _, known := shared[e]; !known {
				shared[e] = e.leadsBeyond(q)
			}
			if !shared[e] {
				return q
			}
		}
	}
	return full
}

// leadsBeyond reports whether e can route a message elsewhere than to q.
func (e *exchange) leadsBeyond(q *queue) bool {
	return e.name == "" || e.alternate != "" || slices.ContainsFunc(e.from, func(b *binding) bool { return b.queue != q })
}

// deferCopies defers p for those of the queues that are full or already have deferred copies, which
// keeps their order. It filters queues in place, and returns the others.
func (s *state) deferCopies(queues []*queue, p *Publish, body []byte) []*queue {
	var targets []*queue
	queues = slices.DeleteFunc(queues, func(q *queue) bool {
		waits := q.deferral != nil || !q.hasCapacity(1, uint64(len(body)))
		if waits {
			targets = append(targets, q)
		}
		return waits
	})
	slices.SortFunc(targets, func(a, b *queue) int { return cmp.Compare(a.number, b.number) })
	for _, q := range targets {
		if q.deferral == nil {
			arguments := table.AppendText(table.AppendText(nil, delayOwnerArgument, p.Exchange), deferralTargetArgument, q.name)
			s.insertQueue(&queue{number: s.nextNumber(), vhost: q.vhost, durable: true, arguments: arguments,
				queueState: queueState{unusedSince: s.clock}})
		}
		s.appendDelayed(q.deferral, p, body, 0, "")
		s.counters.delayed++
	}
	return queues
}

// releaseDeferred moves a message of the deferral queue q to its target. The leader has found
// capacity for it. If a publisher has taken that since, the target exceeds its limit, because a
// refusal would let the next message overtake this one.
func (s *state) releaseDeferred(q *queue, c *Release) Result {
	p := &c.Message
	s.entry.capacityChecked = true
	fresh, _ := s.filterDuplicates([]*queue{q.target}, p.Properties, s.uploads.BodyBytes(p))
	if len(fresh) > 0 {
		s.enqueueRouted(q.target, p)
	}
	s.entry.capacityChecked = false
	s.counters.released++
	s.removeDelayed(q, c.Sequence, removal.Forwarded)
	if q.messages.Len() == 0 {
		s.deleteQueue(q, removal.Deleted)
	}
	return Result{Messages: 1, Routed: 1}
}

// needsCapacity reports whether the due messages of the delay queue q wait while its target is full.
func (q *queue) needsCapacity() bool {
	return q.target != nil && q.target.rules.Refuses() && (q.scheduleKey == nil || !q.target.deadLettersRefused())
}

// waitsForTarget reports whether the next message of the delay queue q does not fit its target.
func (q *queue) waitsForTarget() bool {
	if !q.needsCapacity() {
		return false
	}
	first, ok := q.messages.FirstDue()
	return ok && !q.target.takesDeferred(1, uint64(q.messages.BodySize(first)))
}

// takesDeferred is hasCapacity, except that an empty queue takes one message of any size, which would
// otherwise wait for ever.
func (q *queue) takesDeferred(messages, bytes uint64) bool {
	if ready, _ := q.ready(); ready == 0 && messages == 1 {
		bytes = 0
	}
	return q.hasCapacity(messages, bytes)
}

// Deferred describes the full queues for which messages of an exchange wait: see PublishOrDefer.
type Deferred struct {
	Queues   int
	Longest  string // the one for which the most wait
	Messages uint64 // that wait for Longest
}

// Deferred examines an exchange of the given vhost, in time proportional to the number of such queues.
//
//go:noinline
func (m *Machine) Deferred(number uint64, exchange string) Deferred {
	return readVhost(m, number, func(v *vhost) (d Deferred) {
		for q := range v.deferrals.byExchange[exchange] {
			if q.messages.Len() <= 1 && !q.waitsForTarget() {
				continue
			}
			d.Queues++
			if n := q.messages.Len(); n > d.Messages || n == d.Messages && q.target.name < d.Longest {
				d.Longest, d.Messages = q.target.name, n
			}
		}
		return d
	})
}

// A Forward occurs only in logs of feature level 15.

// withholding selects the queues that a Forward passes over.
type withholding struct {
	skip     map[uint64]bool
	withheld []Result // of the current message
}

// filter removes the full and the skipped queues in place, and records them.
func (w *withholding) filter(queues []*queue, body uint64) []*queue {
	queues = slices.DeleteFunc(queues, func(q *queue) bool {
		if !w.skip[q.number] && q.hasCapacity(1, body) {
			return false
		}
		w.skip[q.number], w.withheld = true, append(w.withheld, Result{Queue: q.number})
		return true
	})
	slices.SortFunc(w.withheld, func(a, b Result) int { return cmp.Compare(a.Queue, b.Queue) })
	return queues
}

func (s *state) applyForward(c *Forward) Result {
	defer s.uploads.DropTransaction(&c.Transaction)
	w := &withholding{skip: make(map[uint64]bool, len(c.Skip))}
	for _, number := range c.Skip {
		w.skip[number] = true
	}
	parts := make([]Result, len(c.Operations))
	for i, o := range c.Operations {
		switch p, ok := o.(*Publish); {
		case i > 0 && parts[i-1].Code != OK:
			parts[i] = parts[i-1]
		case !ok:
			parts[i] = refuse(CommandInvalid, "only publishes can be forwarded")
		case c.Only != 0:
			parts[i] = s.forwardTo(s.queues[c.Only], p, w)
		default:
			parts[i] = s.publishExcept(p, w)
		}
		if parts[i].Parts, w.withheld = w.withheld, nil; parts[0].Code != OK {
			return parts[0]
		}
	}
	return Result{Parts: parts}
}

// forwardTo gives a queue the copy that an earlier Forward has withheld. q is nil if it was deleted.
func (s *state) forwardTo(q *queue, p *Publish, w *withholding) Result {
	switch {
	case q == nil || q.vhost.number != p.Vhost || q.isDelayQueue():
		return Result{}
	case len(p.Properties) > maxPropertyBytes || max(len(p.Exchange), len(p.RoutingKey)) > MaxNameBytes:
		return refuse(ContentTooLarge, "the properties, the exchange or the routing key are too long")
	case !s.uploads.HasBody(p):
		return s.refuseIncomplete(q.vhost, p)
	}
	size := s.sizeOf(p, 1)
	if limit, _, exceeded := q.vhost.exceededBy(q.vhost.usage.messages, size); exceeded {
		return refuse(QueueFull, "the message would exceed the limit of vhost '%s' (%s)", q.vhost.name, limitTable[limit].name)
	}
	queues, _ := s.filterDuplicates(w.filter([]*queue{q}, size.Bodies), p.Properties, size.Bodies)
	if len(queues) == 0 {
		return Result{}
	}
	s.enqueueRouted(q, p)
	return Result{Routed: 1, Longest: Backlog{Queue: q.number, Bytes: q.messages.Bytes(), Stored: q.messages.StoredBytes()}}
}
