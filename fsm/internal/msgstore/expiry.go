package msgstore

import "slices"

// expiryHeap is a schedule of chunks: an element holds a chunk's index in place of a sequence, and
// a time before which no message of that chunk expires. An element that disagrees with its chunk's
// soonest field is stale and is skipped.
type expiryHeap = schedule

// expireAt sets the expiry time that a message has from its own TTL (see Message.Expires). The
// message's chunk c must not be shared with a snapshot.
func (q *Queue) expireAt(c *chunk, position int, at int64) {
	c.expires = q.setTime(c.expires, position, at)
	if q.schedule != nil {
		q.schedule.add(dueTime{at, c.first() + uint64(position)})
		return
	}
	if at = max(at, -at); c.soonest == 0 || at < c.soonest {
		c.soonest = at
		q.expiring.add(dueTime{at, c.index})
		q.pruneExpiryHeap()
	}
}

// expiryHeapSlack sets when the expiry heap is rebuilt: once it has more than two elements per
// chunk plus this many.
const expiryHeapSlack = 64

// pruneExpiryHeap rebuilds the heap when most of it is stale, so that quickly consumed messages
// with a long TTL do not accumulate in it.
func (q *Queue) pruneExpiryHeap() {
	if len(q.expiring) <= 2*len(q.chunks)+expiryHeapSlack {
		return
	}
	q.expiring = make(expiryHeap, 0, len(q.chunks)+expiryHeapSlack)
	for _, c := range q.chunks {
		if c.soonest != 0 {
			q.expiring = append(q.expiring, dueTime{c.soonest, c.index})
		}
	}
	q.expiring.heapify()
}

// ListExpired returns, in ascending order, the sequence numbers of up to limit live messages that
// have expired at time now. If more have expired, it prefers the chunks with the earliest expiry.
func (q *Queue) ListExpired(now int64, limit int) (sequences []uint64) {
	defer func() { // the heap may list a chunk twice
		slices.Sort(sequences)
		sequences = slices.Compact(sequences)
	}()
	if q.ttl.limited {
		if sequences = q.expiredByQueueTTL(now, limit); len(sequences) == limit {
			return sequences
		}
	}
	due := q.expiring.read()
	for d, ok := due.next(now); ok; d, ok = due.next(now) {
		c := q.chunkOf(d)
		if c == nil {
			continue
		}
		for i, at := range c.expires {
			if at != 0 && max(at, -at) <= now && c.has(i) {
				if sequences = append(sequences, c.first()+uint64(i)); len(sequences) >= limit {
					return sequences
				}
			}
		}
	}
	return sequences
}

// chunkOf returns the chunk of an element of the expiry heap, or nil if the element is stale.
func (q *Queue) chunkOf(d dueTime) *chunk {
	if where, ok := q.find(d.sequence); ok && q.chunks[where].soonest == d.at {
		return q.chunks[where]
	}
	return nil
}

// earliestExpiry returns the earliest time at which a live message of the chunk expires under its
// own TTL, or 0 if none does.
func (c *chunk) earliestExpiry() (earliest int64) {
	for i, at := range c.expires {
		if at = max(at, -at); at != 0 && (earliest == 0 || at < earliest) && c.has(i) {
			earliest = at
		}
	}
	return earliest
}

// refreshChunk brings the soonest field of the chunk with the given index up to date, if the chunk
// exists, and reports whether the field changed. The chunk's earlier heap element is then stale.
func (q *Queue) refreshChunk(index uint64) (changed bool) {
	where, ok := q.find(index)
	if !ok || q.chunks[where].soonest == 0 {
		return false
	}
	at := q.chunks[where].earliestExpiry()
	if at == q.chunks[where].soonest {
		return false
	}
	if q.own(where).soonest = at; at != 0 {
		q.expiring.add(dueTime{at, index})
	}
	return true
}

// maxStillDue is the number of chunks that still hold expired messages after which a call of
// refreshExpiry stops.
const maxStillDue = 256

// refreshExpiry recomputes the heap elements that are due at now, whose messages may have been
// consumed. It stops after maxStillDue chunks that still have expired messages, so that expiring a
// million messages in steps does not rescan all of them at each step.
func (q *Queue) refreshExpiry(now int64) {
	var still []dueTime
	for len(q.expiring) > 0 && q.expiring[0].at <= now && len(still) < maxStillDue {
		d := q.expiring[0]
		q.expiring.pop()
		if q.chunkOf(d) != nil && !slices.Contains(still, d) && !q.refreshChunk(d.sequence) {
			still = append(still, d)
		}
	}
	for _, d := range still {
		q.expiring.add(d)
	}
	q.pruneExpiryHeap()
}

// Expire ends the unclaimed messages in runs that have expired at time now, and returns their
// number. The runs must be ascending and disjoint. If kill is nil, Expire removes the messages.
// Otherwise it calls kill for each in order, and kill must call MarkDying.
func (q *Queue) Expire(runs []Run, now int64, kill func(sequence uint64)) (n uint64) {
	for at := uint64(1); len(runs) > 0; {
		at = max(at, runs[0].From)
		where, _ := q.find((at - 1) / chunkSlots)
		if where == len(q.chunks) {
			break
		}
		first := q.chunks[where].first()
		var named slotSet
		named, runs = within(runs, first)
		if ended := q.expireChunk(where, named, now, kill); ended > 0 {
			n += ended
			q.refreshChunk((first - 1) / chunkSlots) // or ListExpired would scan the chunk again
		}
		at = first + chunkSlots
	}
	q.refreshExpiry(now)
	return n
}

// expireChunk does the work of Expire for the chunk q.chunks[where]. It considers only the
// positions in named, and returns the number of messages that it removed or passed to kill.
func (q *Queue) expireChunk(where int, named slotSet, now int64, kill func(sequence uint64)) uint64 {
	c := q.chunks[where]
	named = named.and(c.live)
	var expired slotSet
	for i := named.from(0); i >= 0; i = named.from(i + 1) {
		if q.isExpired(c, i, now) && !q.IsClaimed(c.first()+uint64(i)) {
			expired.add(i)
		}
	}
	switch {
	case expired == (slotSet{}):
	case kill == nil:
		q.removeFrom(where, expired)
	default:
		c = q.writable(where)
		for i := expired.from(0); i >= 0; i = expired.from(i + 1) {
			kill(c.first() + uint64(i))
		}
	}
	return uint64(expired.count())
}
