package msgstore

import (
	"container/heap"
	"slices"
)

// chunkExpiry records that no message of a chunk expires before the time at, in Unix ms.
type chunkExpiry struct {
	at    int64
	chunk uint64 // chunk index
}

// expiryHeap is a min-heap of chunk expiry times. An element that disagrees with its chunk's
// soonest field is stale and is skipped. The heap is derived from the messages and is not
// replicated.
type expiryHeap []chunkExpiry

func (h expiryHeap) Len() int           { return len(h) }
func (h expiryHeap) Less(i, j int) bool { return h[i].at < h[j].at }
func (h expiryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *expiryHeap) Push(x any)        { *h = append(*h, x.(chunkExpiry)) }
func (h *expiryHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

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
		heap.Push(&q.expiring, chunkExpiry{at, c.index})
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
			q.expiring = append(q.expiring, chunkExpiry{c.soonest, c.index})
		}
	}
	heap.Init(&q.expiring)
}

// ListExpired returns, in ascending order, the sequence numbers of up to limit live messages that
// have expired at time now. If more have expired, it is unspecified which of them it returns.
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
	for _, d := range q.expiring {
		if d.at > now {
			continue
		}
		where, ok := q.find(d.chunk)
		if !ok || q.chunks[where].soonest != d.at {
			continue
		}
		c := q.chunks[where]
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			if at := c.expiresAt(i); at != 0 && max(at, -at) <= now {
				if sequences = append(sequences, c.first()+uint64(i)); len(sequences) >= limit {
					return sequences
				}
			}
		}
	}
	return sequences
}

// maxStillDue is the number of chunks that still hold expired messages after which a call of
// refreshExpiry stops.
const maxStillDue = 256

// refreshExpiry recomputes the heap elements that are due at now. It stops after maxStillDue chunks
// that still have expired messages, so that expiring a million messages in steps does not rescan
// all of them at each step.
func (q *Queue) refreshExpiry(now int64) {
	var still []chunkExpiry
	for len(q.expiring) > 0 && q.expiring[0].at <= now && len(still) < maxStillDue {
		d := heap.Pop(&q.expiring).(chunkExpiry)
		where, ok := q.find(d.chunk)
		if !ok || q.chunks[where].soonest != d.at || slices.ContainsFunc(still, func(a chunkExpiry) bool { return a.chunk == d.chunk }) {
			continue
		}
		c := q.own(where)
		c.soonest = 0
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			if at := c.expiresAt(i); at != 0 && (c.soonest == 0 || max(at, -at) < c.soonest) {
				c.soonest = max(at, -at)
			}
		}
		switch next := (chunkExpiry{c.soonest, c.index}); {
		case next.at == 0:
		case next.at > now:
			heap.Push(&q.expiring, next)
		default:
			still = append(still, next)
		}
	}
	for _, d := range still {
		heap.Push(&q.expiring, d)
	}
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
		n += q.expireChunk(where, named, now, kill)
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
