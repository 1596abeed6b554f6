package fsm

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/ordered"
)

// catalog holds the objects of a vhost in the order in which they are listed, and its totals. It is
// derived state that only readers use. The zero value is empty.
type catalog struct {
	queues    ordered.List[queue]    // by name, without delay queues
	exchanges ordered.List[exchange] // by name
	bindings  ordered.List[binding]  // see compareBindings

	federation uint64 // see Machine.FederationVersion

	messages uint64
	retained uint64 // the part of messages that is in streams
	delayed  uint64 // without those that vhost.delayedByExchange counts
	// overLength holds the queues that have more messages than their length limit, which claimed
	// messages do not count towards.
	overLength map[uint64]*queue
}

func (c *catalog) addQueue(q *queue)    { c.queues.Insert(q, q.order) }
func (c *catalog) removeQueue(q *queue) { c.queues.Remove(q, q.order) }

func (c *catalog) addExchange(e *exchange) { c.exchanges.Insert(e, e.order) }

// removeExchange also removes the bindings that have e as their source.
func (c *catalog) removeExchange(e *exchange) {
	c.exchanges.Remove(e, e.order)
	c.bindings.RemoveAll(func(b *binding) int { return e.order(b.source) })
}

func (c *catalog) addBinding(b *binding) { c.bindings.Insert(b, b.order) }

func (c *catalog) removeBinding(b *binding) {
	if !b.source.gone {
		c.bindings.Remove(b, b.order)
	}
}

// count changes q's contribution to the totals from q.counted to messages.
func (c *catalog) count(q *queue, messages uint64) {
	if q.isDelayQueue() {
		if len(q.arguments) > 0 { // not the shared one
			c.delayed += messages - q.counted
		}
		return
	}
	c.messages += messages - q.counted
	if q.stream != nil {
		c.retained += messages - q.counted
	}
	if limit := q.rules.Length; limit >= 0 && messages > uint64(limit) {
		if c.overLength == nil {
			c.overLength = make(map[uint64]*queue)
		}
		c.overLength[q.number] = q
	} else if len(c.overLength) > 0 {
		delete(c.overLength, q.number)
	}
}

// The order methods are probes that select their receiver.

func (q *queue) order(other *queue) int       { return strings.Compare(other.name, q.name) }
func (e *exchange) order(other *exchange) int { return strings.Compare(other.name, e.name) }
func (b *binding) order(other *binding) int   { return compareBindings(other, b) }

// compareBindings orders bindings by source, destination, kind of destination, key and arguments.
// It reads only immutable fields, and no more of them than it must.
func compareBindings(a, b *binding) int {
	if a.source != b.source {
		return cmp.Or(strings.Compare(a.source.name, b.source.name), cmp.Compare(a.source.number, b.source.number))
	}
	if a.queue != b.queue || a.exchange != b.exchange {
		if order := a.compareDestination(b.target()); order != 0 {
			return order
		}
		return cmp.Compare(a.destination(), b.destination())
	}
	if order := strings.Compare(a.key, b.key); order != 0 {
		return order
	}
	return bytes.Compare(a.arguments, b.arguments)
}

// target returns the kind and the name of b's destination.
func (b *binding) target() (DestinationKind, string) {
	if b.queue != nil {
		return ToQueue, b.queue.name
	}
	return ToExchange, b.exchange.name
}

func (b *binding) compareDestination(kind DestinationKind, name string) int {
	ownKind, ownName := b.target()
	return cmp.Or(strings.Compare(ownName, name), cmp.Compare(ownKind, kind))
}
