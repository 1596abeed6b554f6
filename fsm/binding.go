package fsm

import (
	"bytes"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// These constants name the three lists that contain a binding. binding.at holds the binding's
// position in each list.
const (
	listFrom = iota // all bindings of the source exchange
	listInto        // all bindings that lead to the destination queue or exchange
	listSlot        // the source exchange's bindings with the same key, pattern or criteria, or by hash
	listKinds
)

// bindingList is an unordered list of bindings. Each binding stores its index, so removal takes
// constant time.
type bindingList []*binding

func (l *bindingList) add(b *binding, kind int) {
	b.at[kind] = len(*l)
	*l = append(*l, b)
}

func (l *bindingList) remove(b *binding, kind int) {
	old := *l
	last := old[len(old)-1]
	old[b.at[kind]] = last
	last.at[kind] = b.at[kind]
	old[len(old)-1] = nil
	*l = old[:len(old)-1]
}

func (b *binding) destination() uint64 {
	if b.queue != nil {
		return b.queue.number
	}
	return b.exchange.number
}

func (b *binding) identity() bindingKey {
	return bindingKey{source: b.source.number, destination: b.destination(), key: b.key, arguments: string(b.arguments)}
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
	e.from.add(b, listFrom)
	b.intoList().add(b, listInto)
	e.index(b)
	b.row = s.bindings.Add(b)
	b.hash = b.digest()
	s.sum += b.hash
	s.recordBinding(EventBindingCreated, b)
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
	e.from.remove(b, listFrom)
	b.intoList().remove(b, listInto)
	if moved := s.bindings.Remove(b.row); moved != nil {
		moved.row = b.row
	}
	s.sum -= b.hash
	s.recordBinding(EventBindingDeleted, b)
}

// index adds b to the index by which e routes.
func (e *exchange) index(b *binding) {
	switch e.routes {
	case direct:
		if e.direct == nil {
			e.direct = make(map[string]*bindingList)
		}
		list := e.direct[b.key]
		if list == nil {
			list = new(bindingList)
			e.direct[b.key] = list
		}
		list.add(b, listSlot)
	case topic:
		if e.topic == nil {
			e.topic = new(topicNode)
		}
		b.node = e.topic.insert(b.key)
		b.node.bindings.add(b, listSlot)
	case headers:
		if e.headers == nil {
			e.headers = new(headersIndex)
		}
		e.headers.add(b)
	case consistentHash, modulusHash:
		e.hashing.add(b)
	}
}

func (e *exchange) unindex(b *binding) {
	switch e.routes {
	case direct:
		list := e.direct[b.key]
		list.remove(b, listSlot)
		if len(*list) == 0 {
			delete(e.direct, b.key)
		}
	case topic:
		b.node.bindings.remove(b, listSlot)
		b.node.prune()
	case headers:
		e.headers.remove(b)
	case consistentHash, modulusHash:
		e.hashing.remove(b)
	}
}

// replyToPrefix starts the names of direct reply-to pseudo-queues, which the front end implements.
const replyToPrefix = "amq.rabbitmq.reply-to"

// resolveBinding looks up the source and destination of a binding. Like RabbitMQ, it reports a
// missing exchange before a missing queue.
func (s *state) resolveBinding(c *PutBinding) (b *binding, refused Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, noVhost(c.Vhost)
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

// levelWideBindings is the level from which a binding whose numbers have 64 bits, as after an import
// from JSON, is also found by a client that sends them in fewer bits.
const levelWideBindings = 3

// findBinding returns the existing binding that b describes, or nil.
func (s *state) findBinding(b *binding) *binding {
	bindings, key := b.source.vhost.bindings, b.identity()
	if found := bindings[key]; found != nil || s.featureLevel < levelWideBindings || len(b.arguments) == 0 {
		return found
	}
	key.arguments = string(table.Widened(b.arguments))
	return bindings[key]
}

func (s *state) applyPutBinding(c *PutBinding) Result {
	b, r := s.resolveBinding(c)
	if r.Code != OK {
		return r
	}
	if b.queue != nil && b.queue.exclusive && b.queue.owner != c.Session {
		return locked(b.queue.vhost, b.queue.name)
	}
	if r := checkNames(c.Arguments, c.Key); r.Code != OK {
		return r
	}
	if b.source.routes == headers {
		if _, r := parseCriteria(c.Arguments); r.Code != OK {
			return r
		}
	}
	if b.source.routes == consistentHash {
		if _, r := parseWeight(c.Key); r.Code != OK {
			return r
		}
	}
	if s.findBinding(b) != nil {
		return Result{}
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
