package dedup

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
)

// Expire evicts a batch of expired deduplication values, so that idle exchanges and queues release
// their memory too.
func (t *Table) Expire(now int64) {
	for range evictBatch {
		if len(t.byExpiry) == 0 || t.byExpiry[0].nextExpiry() > now {
			return
		}
		t.dropOldest(t.byExpiry[0].Window)
	}
}

// EnforceLimits evicts values from the largest deduplication window until all windows together are
// within the limit. It must run only after all destination queues have recorded a message. Before
// that, which window is largest depends on the routing order, which differs between nodes. maxBytes
// is the max-topology-bytes of the message's vhost, or -1.
func (t *Table) EnforceLimits(vhost uint64, maxBytes int64) {
	if maxBytes >= 0 {
		t.shrink(t.scopes[vhost], uint64(maxBytes))
	}
	for t.values > t.Limit {
		largest := t.largest()
		for range min(largest.Len(), evictBatch) {
			t.dropOldest(largest)
		}
	}
}

// evictDivisor makes a window lose a sixteenth of its values at once, so that the scan of a vhost's
// windows is rare.
const evictDivisor = 16

// shrink evicts the oldest values from the larger windows of a vhost, until all its values fit
// max-topology-bytes. They do not share the limit with the topology, or publishing would make
// declarations fail. The order of the windows does not affect the result.
func (t *Table) shrink(u *scope, maxBytes uint64) {
	for u != nil && u.values*footprint.DedupValueBytes > maxBytes {
		mean := u.values / uint64(len(u.windows))
		for _, w := range u.windows {
			if w.Len() >= mean {
				for range (w.Len() + evictDivisor - 1) / evictDivisor {
					t.dropOldest(w)
				}
			}
		}
	}
}

// Prune evicts a batch of the values whose messages have left the queue that w tracks. It ignores
// other windows and nil.
func (t *Table) Prune(w *Window, now int64) { t.prune(w, evictBatch, now) }

// prune examines up to limit of the oldest values of a window that tracks a queue, and evicts those
// whose messages are gone. While more than half of the values have ended, it moves the others to
// the back, so that one old message does not keep all later values in memory.
func (t *Table) prune(w *Window, limit int, now int64) {
	if !w.TracksQueue() || w.Len() == 0 {
		return
	}
	if w.owner.Messages.Len() == 0 {
		t.clear(w)
		return
	}
	for ; limit > 0 && w.Len() > 0; limit-- {
		oldest := *w.at(w.first)
		keep := !w.isExpired(w.first, now) && w.positions[oldest.key] == w.first
		if keep && w.Len() <= 2*w.owner.Messages.Len() {
			return
		}
		t.dropOldest(w)
		if keep {
			t.add(w, oldest)
		}
	}
}

// dropOldest evicts the oldest value of w, which must not be empty.
func (t *Table) dropOldest(w *Window) {
	gone := w.digestAt(w.first)
	w.sum -= gone
	t.sum -= gone
	t.values--
	w.scope.values--
	if key := w.at(w.first).key; w.positions[key] == w.first {
		delete(w.positions, key)
	}
	hadExpiry := w.hasExpiry()
	w.first++
	t.resized(w, w.Len())
	if w.first%blockSize == 0 {
		w.blocks[0] = nil
		w.blocks = w.blocks[1:]
	}
	switch {
	case !hadExpiry:
	case w.Len() == 0:
		t.byExpiry.Remove(w.inByExpiry)
	default:
		t.byExpiry.Fix(w.inByExpiry)
	}
	if w.Len() == 0 {
		w.positions = map[Key]uint64{} // Go maps do not release memory when emptied
	}
}

// clear evicts all values of w in constant time. The values must not have expiry times.
func (t *Table) clear(w *Window) {
	t.values -= w.Len()
	w.scope.values -= w.Len()
	t.sum -= w.sum
	w.blocks = slices.Delete(w.blocks, 0, int(w.next/blockSize-w.first/blockSize))
	w.first, w.sum, w.positions = w.next, 0, map[Key]uint64{}
	t.resized(w, 0)
}

// byExpiry orders windows by the time at which their oldest value expires.
type byExpiry struct{ *Window }

func (a byExpiry) Before(b byExpiry) bool {
	return cmp.Or(cmp.Compare(a.nextExpiry(), b.nextExpiry()), cmp.Compare(a.owner.Number, b.owner.Number)) < 0
}

func (a byExpiry) SetPosition(position int) { a.inByExpiry = position }

// bySize puts the window with the most values first. Ties go to the newest exchange or queue.
type bySize struct{ *Window }

func (a bySize) Before(b bySize) bool {
	return a.Len() > b.Len() || a.Len() == b.Len() && a.owner.Number > b.owner.Number
}

func (a bySize) SetPosition(position int) { a.inBySize = position }

// largest returns the deduplication window with the most values. There must be a value.
func (t *Table) largest() *Window {
	if len(t.bySize) == 0 {
		for _, w := range t.windows {
			if w.Len() > 0 {
				t.bySize.Push(bySize{w})
			}
		}
	}
	return t.bySize[0].Window
}

// resized updates t.bySize after w has changed to the given number of values.
func (t *Table) resized(w *Window, values uint64) {
	switch h := &t.bySize; {
	case len(*h) == 0:
	case t.values < t.Limit/2:
		for len(*h) > 0 {
			h.Remove(len(*h))
		}
	case w.inBySize == 0:
		if values > 0 {
			h.Push(bySize{w})
		}
	case values == 0:
		h.Remove(w.inBySize)
	default:
		h.Fix(w.inBySize)
	}
}
