package dispatch

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// roundRobin selects the next consumer of a queue: it rotates among the highest-priority consumers
// that can take a message. A selection skips busy consumers a block at a time. The zero value is
// empty. Guarded by the dispatcher's mu; add and remove also take the lock of the consumer's window.
type roundRobin struct {
	levels []level // consumers by priority, highest first; no level is empty
	n      int
	linked int // consumers with link credit
}

// level holds the consumers of one priority in joining order.
type level struct {
	priority int64
	blocks   []*consumerBlock // none is empty
	next     position         // where pick starts; may be just past the end of a block
	picked   position         // what pick last returned
}

// position locates a consumer in its level.
type position struct{ block, index int }

// blockConsumers is the capacity of a consumerBlock.
const blockConsumers = 64

// consumerBlock holds consumers that joined one after another.
type consumerBlock struct {
	consumers []*Consumer
	unparked  atomic.Int32 // consumers that are not parked; changed under the lock of their windows
}

// moveTo makes b, which may be nil, the block that counts the consumer.
func (c *Consumer) moveTo(b *consumerBlock) {
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	if !c.parked.Load() {
		c.block.countUnparked(-1)
		b.countUnparked(1)
	}
	c.block = b
}

func (b *consumerBlock) countUnparked(by int32) {
	if b != nil {
		b.unparked.Add(by)
	}
}

func (t *roundRobin) find(priority int64) (i int, found bool) {
	return slices.BinarySearchFunc(t.levels, priority, func(l level, p int64) int { return cmp.Compare(p, l.priority) })
}

func (t *roundRobin) add(c *Consumer) {
	i, found := t.find(c.Priority)
	if !found {
		t.levels = slices.Insert(t.levels, i, level{priority: c.Priority})
	}
	l := &t.levels[i]
	if n := len(l.blocks); n == 0 || len(l.blocks[n-1].consumers) == blockConsumers {
		l.blocks = append(l.blocks, new(consumerBlock))
	}
	b := l.blocks[len(l.blocks)-1]
	b.consumers = append(b.consumers, c)
	c.moveTo(b)
	t.n++
	if c.Link != nil {
		t.linked++
	}
}

// remove removes a consumer and reports whether it was present.
func (t *roundRobin) remove(c *Consumer) bool {
	i, found := t.find(c.Priority)
	if !found {
		return false
	}
	l := &t.levels[i]
	b := c.block
	at := position{block: slices.Index(l.blocks, b)}
	if at.block < 0 {
		return false
	}
	at.index = slices.Index(b.consumers, c)
	b.consumers = slices.Delete(b.consumers, at.index, at.index+1)
	c.moveTo(nil)
	if l.next.block == at.block && l.next.index > at.index {
		l.next.index--
	}
	if len(b.consumers) == 0 {
		if l.blocks = slices.Delete(l.blocks, at.block, at.block+1); l.next.block > at.block {
			l.next.block--
		}
	}
	if len(l.blocks) == 0 {
		t.levels = slices.Delete(t.levels, i, i+1)
	} else if last := len(l.blocks) - 1; l.next.block > last {
		l.next = position{last, len(l.blocks[last].consumers)}
	}
	t.n--
	if c.Link != nil {
		t.linked--
	}
	return true
}

// pick returns the next consumer that can take a message, or nil. The rotation advances only when
// advance is called.
func (t *roundRobin) pick() *Consumer {
	for i := range t.levels {
		if c := t.levels[i].pick(); c != nil {
			return c
		}
	}
	return nil
}

func (l *level) pick() *Consumer {
	at := l.next
	for range len(l.blocks) + 1 { // the first block comes again, for the consumers before l.next
		for b := l.blocks[at.block]; at.index < len(b.consumers) && b.unparked.Load() > 0; at.index++ {
			if c := b.consumers[at.index]; c.ready() {
				l.picked = at
				return c
			}
		}
		if at = (position{block: at.block + 1}); at.block == len(l.blocks) {
			at.block = 0
		}
	}
	return nil
}

// advance moves the rotation past c, which pick has just returned.
func (t *roundRobin) advance(c *Consumer) {
	if i, found := t.find(c.Priority); found {
		l := &t.levels[i]
		l.next = position{l.picked.block, l.picked.index + 1}
	}
}

// first returns the oldest consumer of the highest priority, or nil.
func (t *roundRobin) first() *Consumer {
	if len(t.levels) == 0 {
		return nil
	}
	return t.levels[0].blocks[0].consumers[0]
}

// unparked yields the consumers that are not parked.
func (t *roundRobin) unparked(yield func(*Consumer) bool) {
	for _, l := range t.levels {
		for _, b := range l.blocks {
			for i := 0; i < len(b.consumers) && b.unparked.Load() > 0; i++ {
				if c := b.consumers[i]; !c.parked.Load() && !yield(c) {
					return
				}
			}
		}
	}
}

// all returns every consumer.
func (t *roundRobin) all() []*Consumer {
	list := make([]*Consumer, 0, t.n)
	for _, l := range t.levels {
		for _, b := range l.blocks {
			list = append(list, b.consumers...)
		}
	}
	return list
}

// IsActive reports whether a consumer is eligible for deliveries. It is false for one that waits
// behind a single active consumer, or behind another consumer of its cursor or group.
func (d *Dispatcher) IsActive(c *Consumer) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stream != nil {
		c.window.mu.Lock()
		r := c.Reader
		c.window.mu.Unlock()
		if r != nil && r.Group() != "" {
			return r.remote.Active
		}
		return r != nil && (r.cursor == nil || len(r.cursor.readers) > 0 && r.cursor.readers[0] == r)
	}
	if d.single && d.active == nil {
		return d.consumers.first() == c
	}
	return !d.single || d.active == c
}
