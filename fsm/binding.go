package fsm

import (
	"bytes"
	"cmp"
	"strings"
	"unsafe"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

type bindingList = route.List[*binding]

// Positions implements route.Binding.
func (b *binding) Positions() *route.Positions { return &b.at }

func (b *binding) destination() uint64 {
	if b.queue != nil {
		return b.queue.number
	}
	return b.exchange.number
}

// identity shares the arguments, which never change and may be large.
func (b *binding) identity() bindingKey {
	return bindingKey{source: b.source.number, destination: b.destination(), key: b.key,
		arguments: unsafe.String(unsafe.SliceData(b.arguments), len(b.arguments))}
}

func (b *binding) intoList() *bindingList {
	if b.queue != nil {
		return &b.queue.into
	}
	return &b.exchange.into
}

// insertBinding adds b to the state and computes its derived fields.
func (s *state) insertBinding(b *binding) {
	e := b.source
	e.vhost.bindings[b.identity()] = b
	e.vhost.catalog.addBinding(b)
	s.charge(e.vhost, b.size(), 1)
	e.from.Add(b, route.InSource)
	s.noteFederated(e.policies, &e.bindingsVersion)
	b.intoList().Add(b, route.InDestination)
	e.index(b)
	b.row = s.bindings.Add(b)
	b.hash = b.digest()
	s.sum += b.hash
	s.events.recordBinding(EventBindingCreated, b)
}

// deleteBinding removes a binding. If it was the last binding of an auto-delete source exchange,
// the exchange is deleted too.
func (s *state) deleteBinding(b *binding) {
	s.removeBinding(b)
	if b.source.shouldAutoDelete() {
		s.deleteExchange(b.source)
	}
}

func (s *state) removeBinding(b *binding) {
	b.source.vhost.catalog.removeBinding(b)
	if !b.source.gone { // the index of a deleted exchange is dropped as a whole
		b.source.unindex(b)
	}
	s.detachBinding(b)
}

// detachBinding removes b from everything but the catalog and the index of its source.
func (s *state) detachBinding(b *binding) {
	e := b.source
	delete(e.vhost.bindings, b.identity())
	s.charge(e.vhost, b.size(), -1)
	e.from.Remove(b, route.InSource)
	s.noteFederated(e.policies, &e.bindingsVersion)
	b.intoList().Remove(b, route.InDestination)
	if moved := s.bindings.Remove(b.row); moved != nil {
		moved.row = b.row
	}
	s.sum -= b.hash
	s.events.recordBinding(EventBindingDeleted, b)
}

// index adds b to the index by which e routes.
func (e *exchange) index(b *binding) {
	switch e.routes {
	case route.Direct:
		if e.direct == nil {
			e.direct = make(map[string]*bindingList)
		}
		list := e.direct[b.key]
		if list == nil {
			list = new(bindingList)
			e.direct[b.key] = list
		}
		list.Add(b, route.InIndex)
	case route.Topic:
		if e.topic == nil {
			e.topic = new(route.TopicNode[*binding])
		}
		b.node = e.topic.Add(b, b.key)
	case route.Headers:
		if e.headers == nil {
			e.headers = new(route.HeadersIndex[*binding])
		}
		b.criteria = e.headers.Add(b, b.arguments)
	case route.ConsistentHash, route.ModulusHash, route.LocalRandom, route.Random:
		kind, name := b.target()
		e.hashing.Add(b, b.key, route.Destination{Number: b.destination(), Name: name, IsQueue: kind == ToQueue})
	}
}

func (e *exchange) unindex(b *binding) {
	switch e.routes {
	case route.Direct:
		list := e.direct[b.key]
		list.Remove(b, route.InIndex)
		if len(*list) == 0 {
			delete(e.direct, b.key)
		}
	case route.Topic:
		b.node.Remove(b)
	case route.Headers:
		e.headers.Remove(b, b.criteria)
	case route.ConsistentHash, route.ModulusHash, route.LocalRandom, route.Random:
		e.hashing.Remove(b)
	}
}

// replyToPrefix starts the names of direct reply-to pseudo-queues, which the front end implements.
const replyToPrefix = "amq.rabbitmq.reply-to"

// resolveBinding looks up the source and destination of a binding. Like RabbitMQ, it reports a
// missing exchange before a missing queue.
func (s *state) resolveBinding(c *PutBinding) (b *binding, refused Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, command.NoVhost(c.Vhost)
	}
	if c.Source == "" || c.Kind == ToExchange && c.Destination == "" {
		return nil, onDefaultExchange()
	}
	if c.Kind == ToQueue && strings.HasPrefix(c.Destination, replyToPrefix) {
		return nil, refuse(AccessRefused, "cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	b = &binding{source: v.exchanges[c.Source], key: c.Key, arguments: table.Sorted(c.Arguments)}
	if b.source == nil {
		return nil, noExchange(v, c.Source)
	}
	if c.Kind == ToExchange {
		if b.exchange = v.exchanges[c.Destination]; b.exchange == nil {
			return nil, noExchange(v, c.Destination)
		}
	} else if b.queue = v.queues[c.Destination]; b.queue == nil {
		return nil, noQueue(v, c.Destination)
	}
	return b, Result{}
}

// findBinding returns the existing binding that b describes, or nil.
func (s *state) findBinding(b *binding) *binding {
	bindings, key := b.source.vhost.bindings, b.identity()
	if found := bindings[key]; found != nil || s.featureLevel < feature.WideBindings || len(b.arguments) == 0 {
		return found
	}
	key.arguments = string(table.Widened(b.arguments))
	return bindings[key]
}

// checkDeclaration validates c, from which b was resolved.
func (b *binding) checkDeclaration(c *PutBinding) Result {
	if b.queue != nil && b.queue.exclusive && b.queue.owner != c.Session {
		return locked(b.queue.vhost, b.queue.name)
	}
	if r := command.CheckNames(c.Arguments, c.Key); r.Code != OK {
		return r
	}
	if b.source.routes == route.Headers {
		if problem := route.ArgumentsProblem(c.Arguments); problem != "" {
			return refuse(PreconditionFailed, "%s", problem)
		}
	}
	if b.source.routes == route.ConsistentHash {
		if _, r := route.ParseWeight(c.Key); r.Code != OK {
			return r
		}
	}
	return Result{}
}

func (s *state) applyPutBinding(c *PutBinding) Result {
	b, r := s.resolveBinding(c)
	if r.Code != OK {
		return r
	}
	if r := b.checkDeclaration(c); r.Code != OK || s.findBinding(b) != nil {
		return r
	}
	if r := b.source.vhost.checkBindingLimits(b); r.Code != OK {
		return r
	}
	b.key, b.arguments = strings.Clone(c.Key), bytes.Clone(b.arguments)
	s.insertBinding(b)
	return Result{Created: true}
}

func (s *state) applyDeleteBinding(c *DeleteBinding) Result {
	b, r := s.resolveBinding((*PutBinding)(c))
	if r.Code == NotFound {
		return Result{}
	}
	if r.Code == OK {
		existing := s.findBinding(b)
		if existing == nil {
			return Result{}
		}
		if q := existing.queue; q != nil && q.exclusive && q.owner != c.Session {
			return locked(q.vhost, q.name)
		}
		s.deleteBinding(existing)
	}
	return r
}

// BindingVersion returns a hash of the binding that c would delete and of the numbers of its ends,
// or 0 if there is none.
func (m *Machine) BindingVersion(c DeleteBinding) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if b, r := stateOf(m).resolveBinding((*PutBinding)(&c)); r.Code == OK {
		if b = stateOf(m).findBinding(b); b != nil {
			return b.hash
		}
	}
	return 0
}

// When a deleted queue has nearly all of an exchange's bindings, indexing the others again is faster
// than taking the queue's bindings out of the index one by one.
const (
	minBulkBindings = 64 // of the queue, at one exchange
	indexCost       = 8  // time to index a binding, in multiples of the time to take one out
)

// deleteBindingsInto deletes the bindings that lead to q, and the auto-delete exchanges that this
// leaves without bindings.
func (s *state) deleteBindingsInto(q *queue) {
	bulk := q.bulkSources()
	for e := range bulk {
		q.vhost.catalog.bindings.RemoveAll(func(b *binding) int {
			return cmp.Or(e.order(b.source), b.compareDestination(ToQueue, q.name))
		})
	}
	for len(q.into) > 0 {
		b := q.into[len(q.into)-1]
		if bulk[b.source] == 0 {
			s.deleteBinding(b)
			continue
		}
		s.detachBinding(b)
		if b.source.shouldAutoDelete() {
			s.deleteExchange(b.source)
		}
	}
	for e := range bulk {
		e.reindex()
	}
}

// bulkSources returns the exchanges whose bindings nearly all lead to q, with the number that do.
func (q *queue) bulkSources() map[*exchange]int {
	if len(q.into) < minBulkBindings {
		return nil
	}
	counts := map[*exchange]int{}
	for _, b := range q.into {
		if len(b.source.from) >= minBulkBindings {
			counts[b.source]++
		}
	}
	for e, n := range counts {
		if n < minBulkBindings || n < indexCost*(len(e.from)-n) {
			delete(counts, e)
		}
	}
	return counts
}

// reindex builds the index of e anew from its bindings.
func (e *exchange) reindex() {
	e.direct, e.topic, e.headers = nil, nil, nil
	if e.hashing != nil {
		e.hashing.Clear()
	}
	for _, b := range e.from {
		e.index(b)
	}
}
