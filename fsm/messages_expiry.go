package fsm

import (
	"container/heap"
	"slices"
)

// chunkExpiry records that no message of a chunk expires before batch clock at, in ms.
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

// expireAt sets the per-message expiry time (see Message.Expires) of a message in the writable
// chunk c.
func (m *Queue) expireAt(c *chunk, position int, at int64) {
	c.expires = m.setTime(c.expires, position, at)
	if m.schedule != nil {
		m.schedule.add(dueTime{at, c.first() + uint64(position)})
		return
	}
	if at = max(at, -at); c.soonest == 0 || at < c.soonest {
		c.soonest = at
		heap.Push(&m.expiring, chunkExpiry{at, c.index})
		m.pruneExpiryHeap()
	}
}

// expiryHeapSlack is the number of heap elements allowed in addition to two per chunk.
const expiryHeapSlack = 64

// pruneExpiryHeap rebuilds the heap when most of it is stale, so that quickly consumed messages
// with a long TTL do not accumulate in it.
func (m *Queue) pruneExpiryHeap() {
	if len(m.expiring) <= 2*len(m.chunks)+expiryHeapSlack {
		return
	}
	m.expiring = make(expiryHeap, 0, len(m.chunks)+expiryHeapSlack)
	for _, c := range m.chunks {
		if c.soonest != 0 {
			m.expiring = append(m.expiring, chunkExpiry{c.soonest, c.index})
		}
	}
	heap.Init(&m.expiring)
}

// ListExpired returns, in ascending order, the sequences of up to limit live messages that have
// expired at batch clock now. If there are more, the selection is unspecified.
func (m *Queue) ListExpired(now int64, limit int) (sequences []uint64) {
	defer func() { // the heap may list a chunk twice
		slices.Sort(sequences)
		sequences = slices.Compact(sequences)
	}()
	if m.ttl.limited {
		if sequences = m.expiredByQueueTTL(now, limit); len(sequences) == limit {
			return sequences
		}
	}
	for _, d := range m.expiring {
		if d.at > now {
			continue
		}
		where, ok := m.find(d.chunk)
		if !ok || m.chunks[where].soonest != d.at {
			continue
		}
		c := m.chunks[where]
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

// maxStillDue limits how many chunks with remaining expired messages refreshExpiry examines per
// call.
const maxStillDue = 256

// refreshExpiry recomputes the heap elements that are due at now. It stops after maxStillDue chunks
// that still have expired messages, so that expiring a million messages in steps does not rescan
// all of them at each step.
func (m *Queue) refreshExpiry(now int64) {
	var still []chunkExpiry
	for len(m.expiring) > 0 && m.expiring[0].at <= now && len(still) < maxStillDue {
		d := heap.Pop(&m.expiring).(chunkExpiry)
		where, ok := m.find(d.chunk)
		if !ok || m.chunks[where].soonest != d.at || slices.ContainsFunc(still, func(a chunkExpiry) bool { return a.chunk == d.chunk }) {
			continue
		}
		c := m.own(where)
		c.soonest = 0
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			if at := c.expiresAt(i); at != 0 && (c.soonest == 0 || max(at, -at) < c.soonest) {
				c.soonest = max(at, -at)
			}
		}
		switch next := (chunkExpiry{c.soonest, c.index}); {
		case next.at == 0:
		case next.at > now:
			heap.Push(&m.expiring, next)
		default:
			still = append(still, next)
		}
	}
	for _, d := range still {
		heap.Push(&m.expiring, d)
	}
}
