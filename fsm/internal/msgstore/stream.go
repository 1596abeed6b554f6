package msgstore

import (
	"slices"
	"sort"
)

// MarkStream makes the queue a stream, whose messages are read repeatedly and removed only from the
// head. Each new message stores its exact arrival time. The head is not kept in memory, because
// most readers are at the tail.
func (q *Queue) MarkStream() { q.stream, q.viewed = true, nil }

// StoredBytes returns the size of the messages' file records, including those not written yet. It
// is the same on every node.
func (q *Queue) StoredBytes() uint64 { return q.stored }

// ArrivalOf returns the arrival time of a stream's message, or 0 if the message is not live.
func (q *Queue) ArrivalOf(sequence uint64) int64 {
	where, position, ok := q.at(sequence)
	if !ok {
		return 0
	}
	return q.chunks[where].arrivedAt(position)
}

// LastArrival returns the arrival time of a stream's newest message, or 0 if it has none.
func (q *Queue) LastArrival() int64 {
	for _, c := range slices.Backward(q.chunks) {
		if last := c.live.last(); last >= 0 {
			return c.arrivedAt(last)
		}
	}
	return 0
}

// SeekTime returns the first message of a stream that arrived at or after a time, or NextSequence if
// there is none. It takes logarithmic time and reads no file.
func (q *Queue) SeekTime(at int64) uint64 {
	where := sort.Search(len(q.chunks), func(i int) bool {
		last := q.chunks[i].live.last()
		return last < 0 || q.chunks[i].arrivedAt(last) >= at
	})
	if where < len(q.chunks) {
		c := q.chunks[where]
		for i := c.from(0); i >= 0; i = c.after(i) {
			if c.arrivedAt(i) >= at {
				return c.first() + uint64(i)
			}
		}
	}
	return q.NextSequence()
}

// CountFitting returns how many messages from a sequence on, up to count, have records that take at
// most the given bytes without their bodies. The first message always fits.
func (q *Queue) CountFitting(from uint64, count, bytes int) (n int) {
	var cache SlotCache
	q.eachStored(from, func(c *chunk, position int) bool {
		s := &cache.slots(c)[position]
		bytes -= int(s.length - s.body)
		if bytes < 0 && n > 0 {
			return false
		}
		n++
		return n < count
	})
	return n
}

// extraRecordBytes is the most by which a message's record exceeds what RabbitMQ stores for it.
const extraRecordBytes = 56

// KeepSegment makes a stream's retention spare what RabbitMQ would, which removes only whole segments of
// the given size: the size limit rises by that much, and the TTL leaves that much of the newest messages.
// Sizes are then counted as in RabbitMQ. 0 turns this off. KeepSegment reports whether it changed anything.
func (q *Queue) KeepSegment(bytes uint64) (changed bool) {
	changed, q.segment = q.segment != bytes, bytes
	return changed
}

// retentionBytes returns what retention counts for some messages, whose records have the given size.
func (q *Queue) retentionBytes(stored, messages uint64) uint64 {
	if q.segment == 0 {
		return stored
	}
	return stored - extraRecordBytes*messages
}

// retentionBytesOf returns what retention counts for a live message.
func (q *Queue) retentionBytesOf(sequence uint64) uint64 {
	metadata, _ := q.MetadataSize(sequence)
	return q.retentionBytes(uint64(metadata+q.BodySize(sequence)), 1)
}

// Exceeds reports whether TrimTo would remove a message.
func (q *Queue) Exceeds(bytes uint64) bool {
	return q.retentionBytes(q.stored, q.count) > bytes+q.segment && q.count > 1
}

// TrimTo removes up to limit of a stream's oldest messages, until it has at most the given bytes, and
// returns their number. It keeps the newest message whatever its size.
func (q *Queue) TrimTo(bytes, limit uint64) uint64 {
	if !q.Exceeds(bytes) {
		return 0
	}
	first, _ := q.First()
	return q.RemoveRuns(NormalizeRuns([]Run{{first, q.lastBeyond(bytes+q.segment, min(limit, q.count-1))}}))
}

// lastBeyond returns the last of the oldest messages that must go for the rest to count as at most the
// given bytes, or 0. It considers at most limit messages.
func (q *Queue) lastBeyond(bytes, limit uint64) (upto uint64) {
	var cache SlotCache
	stored := q.retentionBytes(q.stored, q.count)
	for _, c := range q.chunks {
		if stored <= bytes || limit == 0 {
			break
		}
		slots := cache.slots(c)
		for i := c.from(0); i >= 0 && stored > bytes && limit > 0; i = c.after(i) {
			stored, limit, upto = stored-q.retentionBytes(uint64(slots[i].length), 1), limit-1, c.first()+uint64(i)
		}
	}
	return upto
}

// lastBeyondAll is lastBeyond without a limit. It walks from the end at which it meets fewer bytes.
func (q *Queue) lastBeyondAll(bytes uint64) uint64 {
	if q.retentionBytes(q.stored, q.count)/2 <= bytes {
		return q.lastBeyond(bytes, q.count)
	}
	var cache SlotCache
	var kept uint64
	for _, c := range slices.Backward(q.chunks) {
		slots := cache.slots(c)
		for i := c.live.last(); i >= 0; i-- {
			if !c.has(i) {
				continue
			}
			kept += q.retentionBytes(uint64(slots[i].length), 1)
			if kept > bytes {
				return c.first() + uint64(i)
			}
		}
	}
	return 0
}

// FirstRetained returns the first sequence that a stream's TTL and a size limit keep at time now. maxBytes
// is negative if there is no such limit.
func (q *Queue) FirstRetained(maxBytes, now int64) (first uint64) {
	if q.ttl.limited && now >= q.ttl.notBefore {
		if first = q.SeekTime(now - q.ttl.ms + 1); q.segment > 0 {
			first = min(first, q.lastBeyondAll(q.segment-1))
		}
	}
	if maxBytes >= 0 && q.Exceeds(uint64(maxBytes)) {
		first = max(first, min(q.lastBeyondAll(uint64(maxBytes)+q.segment)+1, q.last))
	}
	return max(first, 1)
}

// Segment returns the argument of the last KeepSegment.
func (q *Queue) Segment() uint64 { return q.segment }
