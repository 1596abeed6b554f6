// Package unacked holds the unacknowledged deliveries of a channel, and groups those that are being
// settled by queue. Nothing in it is safe for concurrent use.
package unacked

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
)

// List holds a channel's unacknowledged deliveries in tag order. Adding or removing a
// delivery takes amortized constant time after a binary search, and memory use is proportional to
// the number of deliveries. The zero value is empty.
type List struct {
	list []Delivery // ascending by tag; removed entries remain as tombstones until compact runs
	n    int        // number of live entries
	peak int        // decaying maximum of n, which decides how much capacity to keep
}

// Delivery is an unacknowledged delivery. In a List, a removed one (a tombstone) has no Dispatcher,
// and its Sequence holds the number of consecutive tombstones known to start at it, at least 1.
type Delivery struct {
	Tag        uint64
	Dispatcher *dispatch.Dispatcher
	Consumer   *dispatch.Consumer // nil for a get
	Sequence   uint64
	// Since is the time of delivery, measured from the start of the leadership. It may be slightly
	// too early if the consumer has no acknowledgement timeout.
	Since time.Duration
}

func (e Delivery) isTombstone() bool { return e.Dispatcher == nil }

// settler returns what settles the delivery.
func (e *Delivery) settler() dispatch.Settler {
	if c := e.Consumer; c != nil && c.Reader != nil {
		return c.Reader
	}
	return e.Dispatcher
}

// maxExtraTombstones is the number of tombstones allowed beyond the number of live entries.
const maxExtraTombstones = 64

// Len returns the number of deliveries.
func (l *List) Len() int { return l.n }

// Add appends a delivery. Its tag must be greater than all earlier ones.
func (l *List) Add(e Delivery) {
	l.list = append(l.list, e)
	l.n++
}

// Take removes the deliveries with tags in [from, to], calls found for each in ascending order, and
// returns their number.
func (l *List) Take(from, to uint64, found func(Delivery)) (n int) {
	first, _ := slices.BinarySearchFunc(l.list, from, func(e Delivery, tag uint64) int { return cmp.Compare(e.Tag, tag) })
	end := first
	for end < len(l.list) && l.list[end].Tag <= to {
		e := &l.list[end]
		if e.isTombstone() {
			end += int(e.Sequence)
			continue
		}
		found(*e)
		*e = Delivery{Tag: e.Tag, Sequence: 1}
		end++
		n++
	}
	for i := first; i < end; { // let later scans skip the whole range in one step
		e := &l.list[i]
		i, e.Sequence = i+int(e.Sequence), uint64(end-i)
	}
	l.n -= n
	l.compact()
	return n
}

// Has reports whether a tag is outstanding.
func (l *List) Has(tag uint64) bool {
	i, found := slices.BinarySearchFunc(l.list, tag, func(e Delivery, tag uint64) int { return cmp.Compare(e.Tag, tag) })
	return found && !l.list[i].isTombstone()
}

// compact drops the tombstones once they make up most of the list.
func (l *List) compact() {
	if len(l.list) <= 2*l.n+maxExtraTombstones {
		return
	}
	l.peak = max(len(l.list)/2, l.peak-l.peak/8)
	l.list = slices.DeleteFunc(l.list, Delivery.isTombstone)
	if cap(l.list) > 4*(l.peak+maxExtraTombstones) {
		l.list = slices.Clone(l.list)
	}
}

// PutBack reinserts deliveries that Take removed.
func (l *List) PutBack(entries []Delivery) {
	l.list = append(slices.DeleteFunc(l.list, Delivery.isTombstone), entries...)
	slices.SortFunc(l.list, func(a, b Delivery) int { return cmp.Compare(a.Tag, b.Tag) })
	l.n = len(l.list)
}

// All yields every delivery in tag order.
func (l *List) All(yield func(Delivery) bool) {
	for i := 0; i < len(l.list); {
		e := l.list[i]
		if e.isTombstone() {
			i += int(e.Sequence)
			continue
		}
		if !yield(e) {
			return
		}
		i++
	}
}
