package fsm

import "cmp"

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
		} else if s.detachBinding(b); b.source.shouldAutoDelete() {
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
