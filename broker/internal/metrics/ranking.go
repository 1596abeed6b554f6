package metrics

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/census"
)

// rankRetention is how long a queue keeps its rank after it has shrunk.
const rankRetention = 5 * time.Minute

// ranking orders queues by their recent peak size, and then by age. Sizes are rounded and peaks
// are retained, so that ordinary fluctuation does not start and end series at every scrape. The
// zero value is empty. Safe for concurrent use.
type ranking struct {
	mu    sync.Mutex
	peaks map[uint64]peak // by queue number, for sizes above 0; replaced, never modified
}

type peak struct {
	size uint64
	seen time.Time // when the queue last had this size
}

// roundedSize returns the number of a queue's messages and consumers, rounded down to three
// significant bits. Counting consumers ranks a queue that keeps up above an unused one.
func roundedSize(q *census.Queue) uint64 {
	size := q.Messages() + uint64(q.Consumers)
	shift := max(bits.Len64(size)-3, 0)
	return size >> shift << shift
}

// update records the sizes of all queues, forgets the deleted ones, and returns the peaks.
func (r *ranking) update(now time.Time, queues []census.Queue) map[uint64]peak {
	r.mu.Lock()
	defer r.mu.Unlock()
	peaks := make(map[uint64]peak, len(r.peaks))
	for i := range queues {
		q := &queues[i]
		p := r.peaks[q.Number]
		if size := roundedSize(q); size >= p.size || now.Sub(p.seen) >= rankRetention {
			p = peak{size, now}
		}
		if p.size > 0 {
			peaks[q.Number] = p
		}
	}
	r.peaks = peaks
	return peaks
}

// top returns up to limit of the highest ranking queues in the wanted vhosts, and how many others
// those vhosts have.
func (r *ranking) top(now time.Time, queues []census.Queue, wanted func(vhost string) bool,
	limit int) (chosen []*census.Queue, omitted int) {
	type candidate struct {
		size, number uint64
		queue        *census.Queue
	}
	peaks, candidates := r.update(now, queues), make([]candidate, 0, len(queues))
	for i := range queues {
		if q := &queues[i]; wanted(q.Vhost) {
			candidates = append(candidates, candidate{peaks[q.Number].size, q.Number, q})
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.number, b.number))
	})
	for _, c := range candidates[:min(limit, len(candidates))] {
		chosen = append(chosen, c.queue)
	}
	return chosen, len(candidates) - len(chosen)
}
