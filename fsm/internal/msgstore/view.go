package msgstore

import "slices"

// messagesView is a point-in-time view of a queue's messages. Any goroutine may read it without a
// lock.
type messagesView struct {
	last, version, count, bytes, sum uint64 // count and bytes include messages awaiting dead-lettering
	stored                           uint64 // see Queue.StoredBytes
	chunks                           []*chunk
	stream                           bool
	byDueTime                        bool // see EnableSchedule
}

// view returns a point-in-time view of the queue. It copies one pointer per chunk, or nothing if
// the queue has not changed since the last view. Later modifications copy the chunks they touch.
func (q *Queue) view() *messagesView {
	if q.viewed != nil {
		return q.viewed
	}
	q.epoch++
	if q.count+q.dying.count == 0 {
		q.chunks, q.index = nil, 0
	}
	q.viewed = &messagesView{last: q.last, version: q.version, count: q.count + q.dying.count,
		bytes: q.bytes + q.dying.bytes, sum: q.sum, stream: q.stream, stored: q.stored,
		chunks: slices.Clone(q.chunks), byDueTime: q.schedule != nil}
	return q.viewed
}

// unwritten returns the number of messages that are not in a file yet.
func (v *messagesView) unwritten() (n int) {
	for _, c := range v.chunks {
		n += c.unwritten
	}
	return n
}

// unwrittenPositions yields the positions of the messages that are not in a file yet, in order.
func (c *chunk) unwrittenPositions(yield func(int) bool) {
	if c.unwritten == 0 {
		return
	}
	for i := range c.slots {
		if c.contains(i) && c.slots[i].file == 0 && !yield(i) {
			return
		}
	}
}

// QueueView is a point-in-time view of one queue's messages for a Snapshot.
type QueueView struct {
	number uint64
	*messagesView
	trash     *messagesView // nil if the queue has never had one
	ownChunks int           // the number of chunks without those of trash
	joined    bool          // messagesView includes trash; see Snapshot.joinTrash
}

// View captures the queue, identified by its number, for a snapshot. It may free unused parts of
// the index, which changes MemoryUsage.
func (q *Queue) View(number uint64) QueueView {
	v := QueueView{number: number, messagesView: q.view()}
	if v.ownChunks = len(v.chunks); q.trash != nil {
		v.trash = q.trash.view()
	}
	return v
}
