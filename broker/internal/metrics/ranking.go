package metrics

import (
	"cmp"
	"iter"
	"math/bits"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/census"
	"github.com/warrenmq/warren/broker/internal/listing"
)

// rankRetention is how long a queue keeps its rank after it has shrunk.
const rankRetention = 5 * time.Minute

// ranking orders queues by their recent peak size, and then by age. Sizes are rounded and peaks
// are retained, so that ordinary fluctuation does not start and end series at every scrape. The
// zero value is empty. Safe for concurrent use.
type ranking struct {
	mu    sync.Mutex
	peaks map[uint64]peak // by queue number, for sizes above 0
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

// top returns up to limit of the highest ranking queues in the wanted vhosts, and how many others
// those vhosts have. It records the sizes of all queues, and forgets the deleted ones.
func (r *ranking) top(now time.Time, queues iter.Seq[*census.Queue], wanted func(vhost string) bool,
	limit int) (chosen []*census.Queue, omitted int) {
	type candidate struct {
		size uint64
		census.Queue
	}
	best := listing.Smallest[candidate]{Limit: limit, Compare: func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.Number, b.Number))
	}}
	r.mu.Lock()
	defer r.mu.Unlock()
	peaks := make(map[uint64]peak, len(r.peaks))
	var c candidate // declared once, because it escapes to the heap
	for q := range queues {
		p := r.peaks[q.Number]
		if size := roundedSize(q); size >= p.size || now.Sub(p.seen) >= rankRetention {
			p = peak{size, now}
		}
		if p.size > 0 {
			peaks[q.Number] = p
		}
		if wanted(q.Vhost) {
			c = candidate{p.size, *q}
			best.Add(&c)
			omitted++
		}
	}
	r.peaks = peaks
	for _, c := range best.Sorted() {
		chosen = append(chosen, &c.Queue)
	}
	return chosen, omitted - len(chosen)
}
