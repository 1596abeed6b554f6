package unacked

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
)

// Group holds deliveries of one queue, or of one consumer of a stream, that were removed
// from a channel's List.
type Group struct {
	Dispatcher *dispatch.Dispatcher
	Settler    dispatch.Settler
	Deliveries []Delivery
	numbers    []uint64 // scratch space for Sequences
}

// Sequences returns the deliveries' sequence numbers. The slice is valid until the next call.
func (t *Group) Sequences() []uint64 {
	t.numbers = slices.Grow(t.numbers[:0], len(t.Deliveries))
	for i := range t.Deliveries {
		t.numbers = append(t.numbers, t.Deliveries[i].Sequence)
	}
	return t.numbers
}

// Consumers returns the consumer of each delivery, omitting gets.
func (t *Group) Consumers() []*dispatch.Consumer {
	var list []*dispatch.Consumer
	for i := range t.Deliveries {
		if c := t.Deliveries[i].Consumer; c != nil {
			list = append(list, c)
		}
	}
	return list
}

// Set holds deliveries grouped by queue.
type Set struct {
	Groups []Group
	at     map[dispatch.Settler]int // index into Groups; nil while Groups has at most one element
	n      int
	spare  Group // recycled memory for the first element
}

// setPool holds Sets for reuse by later acknowledgements.
var setPool = sync.Pool{New: func() any { return new(Set) }}

// maxPooledDeliveries is the largest capacity that is returned to setPool.
const maxPooledDeliveries = 4096

// PooledSet returns an empty Set, on which the caller calls Recycle.
func PooledSet() *Set { return setPool.Get().(*Set) }

// Recycle returns the set to the pool if it is small and covers one queue, which is the usual case.
func (t *Set) Recycle() {
	if len(t.Groups) != 1 || cap(t.Groups[0].Deliveries) > maxPooledDeliveries {
		return
	}
	first := &t.Groups[0]
	clear(first.Deliveries)
	t.spare = Group{Deliveries: first.Deliveries[:0], numbers: first.numbers[:0]}
	*first = Group{}
	t.Groups, t.n = t.Groups[:0], 0
	setPool.Put(t)
}

// addQueue appends an empty element for a queue.
func (t *Set) addQueue(d *dispatch.Dispatcher, settler dispatch.Settler) {
	t.spare.Dispatcher, t.spare.Settler = d, settler
	t.Groups = append(t.Groups, t.spare)
	t.spare = Group{}
}

// Len returns the number of deliveries.
func (t *Set) Len() int { return t.n }

// Add appends a delivery to the group of its queue.
func (t *Set) Add(e Delivery) {
	t.n++
	last, settler := len(t.Groups)-1, e.settler()
	if last >= 0 && t.Groups[last].Settler == settler {
		t.Groups[last].Deliveries = append(t.Groups[last].Deliveries, e)
		return
	}
	if last == 0 {
		t.at = map[dispatch.Settler]int{t.Groups[0].Settler: 0}
	}
	i, known := t.at[settler]
	if !known {
		i = len(t.Groups)
		t.addQueue(e.Dispatcher, settler)
		if t.at != nil {
			t.at[settler] = i
		}
	}
	t.Groups[i].Deliveries = append(t.Groups[i].Deliveries, e)
}

// All yields every delivery.
func (t *Set) All(yield func(Delivery) bool) {
	for _, p := range t.Groups {
		for _, e := range p.Deliveries {
			if !yield(e) {
				return
			}
		}
	}
}

// ReleaseCredit returns the deliveries' credit to their consumers. The caller holds the channel's
// lock.
func (t *Set) ReleaseCredit() {
	for e := range t.All {
		if e.Consumer != nil {
			e.Consumer.ReleaseCredit()
		}
	}
}
