package holder

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// delivery is a message that the client has received.
type delivery struct {
	tag, leaderTag  uint64
	queue, sequence uint64
	count           uint32        // see fsm.Machine.DeliveryCounts
	removed         bool          // used only inside unacked
	at              time.Duration // see Session.now
	consumer        *consumer     // nil for a get
}

// unacked holds a channel's unacknowledged deliveries, in a list that is ordered by tag. A removed
// delivery keeps its place until most of the list is removed, so each operation takes amortized
// constant time if the tags are consecutive, and logarithmic time otherwise. The zero value is empty.
type unacked struct {
	list     []delivery
	first    int  // the elements before this index are removed
	removed  int  // number of removed elements
	unsorted bool // a delivery was appended out of order
}

// minRemoved is the number of removed elements below which a list that has others is not compacted.
const minRemoved = 16

// add adds a new delivery, or one that was taken before.
func (u *unacked) add(d delivery) {
	if n := len(u.list); n > 0 && d.tag <= u.list[n-1].tag && !u.unsorted {
		if i, found := u.search(d.tag); found {
			u.list[i], u.first = d, min(u.first, i)
			u.removed--
			return
		}
		u.unsorted = true
	}
	u.list = append(u.list, d)
}

// search returns the index of a tag in the sorted list, or of the next higher one.
func (u *unacked) search(tag uint64) (index int, found bool) {
	if n := uint64(len(u.list)); n > 0 {
		if back := u.list[n-1].tag - tag; back < n && u.list[n-1-back].tag == tag {
			return int(n - 1 - back), true
		}
	}
	return slices.BinarySearchFunc(u.list, tag, func(d delivery, tag uint64) int { return cmp.Compare(d.tag, tag) })
}

func (u *unacked) sort() {
	if u.unsorted {
		u.compact()
		slices.SortFunc(u.list, func(a, b delivery) int { return cmp.Compare(a.tag, b.tag) })
		u.unsorted = false
	}
}

// take removes a delivery and reports whether it was there.
func (u *unacked) take(tag uint64) (d delivery, ok bool) {
	u.sort()
	i, found := u.search(tag)
	if !found || u.list[i].removed {
		return d, false
	}
	d = u.remove(i)
	u.compactIfSparse()
	return d, true
}

// takeUpTo removes the deliveries with tags up to last, and calls found for each in order.
func (u *unacked) takeUpTo(last uint64, found func(delivery)) {
	u.sort()
	for ; u.first < len(u.list) && u.list[u.first].tag <= last; u.first++ {
		if !u.list[u.first].removed {
			found(u.remove(u.first))
		}
	}
	u.compactIfSparse()
}

// removeLeaderTags removes the deliveries that the leader has requeued, whose leader's tags are in
// ascending runs, and calls found for each.
func (u *unacked) removeLeaderTags(runs []fsm.Run, found func(delivery)) {
	for i := range u.list {
		d := &u.list[i]
		n, _ := slices.BinarySearchFunc(runs, d.leaderTag, func(r fsm.Run, tag uint64) int { return cmp.Compare(r.To, tag) })
		if !d.removed && n < len(runs) && runs[n].From <= d.leaderTag {
			found(u.remove(i))
		}
	}
	u.compactIfSparse()
}

func (u *unacked) remove(index int) delivery {
	d := u.list[index]
	u.list[index] = delivery{tag: d.tag, removed: true}
	u.removed++
	return d
}

func (u *unacked) compactIfSparse() {
	if kept := len(u.list) - u.removed; kept == 0 || u.removed >= max(kept, minRemoved) {
		u.compact()
	}
}

func (u *unacked) compact() {
	u.list = slices.DeleteFunc(u.list, func(d delivery) bool { return d.removed })
	u.first, u.removed = 0, 0
}

// all yields the deliveries. The caller may change them, except for their tags.
func (u *unacked) all() iter.Seq[*delivery] {
	return func(yield func(*delivery) bool) {
		for i := range u.list {
			if d := &u.list[i]; !d.removed && !yield(d) {
				return
			}
		}
	}
}

// trim frees the memory that a past burst left behind.
func (u *unacked) trim() {
	if cap(u.list) > 4*len(u.list) {
		u.list = append([]delivery(nil), u.list...)
	}
}
