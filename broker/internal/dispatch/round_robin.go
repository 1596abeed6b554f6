package dispatch

import (
	"cmp"
	"slices"
)

// roundRobin selects the next consumer of a queue: it rotates among the highest-priority consumers
// that can take a message. A selection takes time linear in the number of busy consumers that it
// skips. The zero value is empty. Guarded by the dispatcher's mu.
type roundRobin struct {
	levels []level // consumers by priority, highest first; no level is empty
	n      int
}

// level holds the consumers of one priority in joining order.
type level struct {
	priority  int64
	consumers []*Consumer
	next      int // index at which pick starts
	picked    int // index that pick last returned
}

func (t *roundRobin) find(priority int64) (i int, found bool) {
	return slices.BinarySearchFunc(t.levels, priority, func(l level, p int64) int { return cmp.Compare(p, l.priority) })
}

func (t *roundRobin) add(c *Consumer) {
	i, found := t.find(c.Priority)
	if !found {
		t.levels = slices.Insert(t.levels, i, level{priority: c.Priority})
	}
	t.levels[i].consumers = append(t.levels[i].consumers, c)
	t.n++
}

// remove removes a consumer and reports whether it was present.
func (t *roundRobin) remove(c *Consumer) bool {
	i, found := t.find(c.Priority)
	if !found {
		return false
	}
	l := &t.levels[i]
	at := slices.Index(l.consumers, c)
	if at < 0 {
		return false
	}
	l.consumers = slices.Delete(l.consumers, at, at+1)
	if l.next > at {
		l.next--
	}
	if len(l.consumers) == 0 {
		t.levels = slices.Delete(t.levels, i, i+1)
	}
	t.n--
	return true
}

// pick returns the next consumer that can take a message, or nil. The rotation advances only when
// advance is called.
func (t *roundRobin) pick() *Consumer {
	for i := range t.levels {
		l := &t.levels[i]
		for n := range l.consumers {
			at := (l.next + n) % len(l.consumers)
			if c := l.consumers[at]; c.ready() {
				l.picked = at
				return c
			}
		}
	}
	return nil
}

// advance moves the rotation past c, which pick has just returned.
func (t *roundRobin) advance(c *Consumer) {
	if i, found := t.find(c.Priority); found {
		t.levels[i].next = t.levels[i].picked + 1
	}
}

// first returns the oldest consumer of the highest priority, or nil.
func (t *roundRobin) first() *Consumer {
	if len(t.levels) == 0 {
		return nil
	}
	return t.levels[0].consumers[0]
}

// all returns every consumer.
func (t *roundRobin) all() []*Consumer {
	list := make([]*Consumer, 0, t.n)
	for _, l := range t.levels {
		list = append(list, l.consumers...)
	}
	return list
}

// IsActive reports whether a consumer is eligible for deliveries. It is false for one that waits
// behind a single active consumer.
func (d *Dispatcher) IsActive(c *Consumer) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.single && d.active == nil {
		return d.consumers.first() == c
	}
	return !d.single || d.active == c
}
