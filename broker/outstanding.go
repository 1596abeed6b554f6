package broker

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
)

// outstanding holds a channel's unacknowledged deliveries in tag order. Adding or removing a
// delivery takes amortized constant time after a binary search, and memory use is proportional to
// the number of deliveries. The zero value is empty.
type outstanding struct {
	list []entry // ascending by tag; removed entries remain as tombstones until compact runs
	n    int     // number of live entries
	peak int     // decaying maximum of n, which decides how much capacity to keep
}

// entry is an unacknowledged delivery with its tag. A removed entry (a tombstone) has no
// dispatcher, and its sequence field holds the number of consecutive tombstones known to start at
// it, at least 1.
type entry struct {
	tag uint64
	unacked
}

func (e entry) isTombstone() bool { return e.dispatcher == nil }

type unacked struct {
	dispatcher *dispatch.Dispatcher
	consumer   *consumer // nil for a get
	sequence   uint64
	// since is the time of delivery, measured from the start of the leadership. It may be slightly
	// too early if the consumer has no acknowledgement timeout.
	since time.Duration
}

// settler returns what settles the delivery.
func (u *unacked) settler() dispatch.Settler {
	if c := u.consumer; c != nil && c.Reader != nil {
		return c.Reader
	}
	return u.dispatcher
}

// outstandingSlack is the number of tombstones allowed beyond the number of live entries.
const outstandingSlack = 64

// add appends a delivery. Its tag must be greater than all earlier ones.
func (o *outstanding) add(tag uint64, u unacked) {
	o.list = append(o.list, entry{tag, u})
	o.n++
}

// take removes the deliveries with tags in [from, to], calls found for each in ascending order, and
// returns their number.
func (o *outstanding) take(from, to uint64, found func(entry)) (n int) {
	first, _ := slices.BinarySearchFunc(o.list, from, func(e entry, tag uint64) int { return cmp.Compare(e.tag, tag) })
	end := first
	for end < len(o.list) && o.list[end].tag <= to {
		e := &o.list[end]
		if e.isTombstone() {
			end += int(e.sequence)
			continue
		}
		found(*e)
		e.unacked = unacked{sequence: 1}
		end++
		n++
	}
	for i := first; i < end; { // let later scans skip the whole range in one step
		e := &o.list[i]
		i, e.sequence = i+int(e.sequence), uint64(end-i)
	}
	o.n -= n
	o.compact()
	return n
}

// has reports whether a tag is outstanding.
func (o *outstanding) has(tag uint64) bool {
	i, found := slices.BinarySearchFunc(o.list, tag, func(e entry, tag uint64) int { return cmp.Compare(e.tag, tag) })
	return found && !o.list[i].isTombstone()
}

// compact drops the tombstones once they make up most of the list.
func (o *outstanding) compact() {
	if len(o.list) <= 2*o.n+outstandingSlack {
		return
	}
	o.peak = max(len(o.list)/2, o.peak-o.peak/8)
	o.list = slices.DeleteFunc(o.list, entry.isTombstone)
	if cap(o.list) > 4*(o.peak+outstandingSlack) {
		o.list = slices.Clone(o.list)
	}
}

// putBack reinserts deliveries that take removed.
func (o *outstanding) putBack(entries []entry) {
	o.list = append(slices.DeleteFunc(o.list, entry.isTombstone), entries...)
	slices.SortFunc(o.list, func(a, b entry) int { return cmp.Compare(a.tag, b.tag) })
	o.n = len(o.list)
}

// all yields every delivery in tag order.
func (o *outstanding) all(yield func(entry) bool) {
	for i := 0; i < len(o.list); {
		e := o.list[i]
		if e.isTombstone() {
			i += int(e.sequence)
			continue
		}
		if !yield(e) {
			return
		}
		i++
	}
}
