package msgstore

import (
	"math/bits"
	"slices"
)

// messagesView is a point-in-time view of a queue's messages. Any goroutine may read it without a
// lock.
type messagesView struct {
	last, version, count, bytes, sum uint64 // count and bytes include messages awaiting dead-lettering
	chunks                           []*chunk
}

// view returns a point-in-time view of the queue. It copies one pointer per chunk, or nothing if
// the queue has not changed since the last view. Later modifications copy the chunks they touch.
func (q *Queue) view() messagesView {
	if q.viewed != nil {
		return *q.viewed
	}
	q.epoch++
	if q.count+q.dying.count == 0 {
		q.chunks, q.index = nil, 0
	}
	q.viewed = &messagesView{last: q.last, version: q.version, count: q.count + q.dying.count,
		bytes: q.bytes + q.dying.bytes, sum: q.sum,
		chunks: slices.Clone(q.chunks)}
	return *q.viewed
}

// all calls yield for each message of the view in order, including those that await dead-lettering,
// until yield returns false.
func (v *messagesView) all(yield func(c *chunk, position int, s *slot) bool) {
	var cache SlotCache
	for _, c := range v.chunks {
		slots := cache.slots(c)
		for w, word := range c.occupied() {
			for word != 0 {
				i := w*64 + bits.TrailingZeros64(word)
				word &= word - 1
				if !yield(c, i, &slots[i]) {
					return
				}
			}
		}
	}
}

// QueueView is a point-in-time view of one queue's messages for a Snapshot.
type QueueView struct {
	number uint64
	messagesView
}

// View captures the queue, identified by its number, for a snapshot. It may free unused parts of
// the index, which changes MemoryUsage.
func (q *Queue) View(number uint64) QueueView { return QueueView{number, q.view()} }
