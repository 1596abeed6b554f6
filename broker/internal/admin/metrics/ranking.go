package metrics

import (
	"cmp"
	"iter"
	"math/bits"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// rankRetention is how long an object keeps its rank after it has shrunk.
const rankRetention = 5 * time.Minute

// ranking orders queues or cursors by their recent peak size, and then by age. Sizes are rounded and peaks
// are retained, so that ordinary fluctuation does not start and end series at every scrape. The
// zero value is empty. Safe for concurrent use.
type ranking struct {
	mu    sync.Mutex
	peaks map[uint64]peak // by number, for sizes above 0
}

// rankings holds a ranking for each kind of object that has one.
type rankings struct{ queues, cursors ranking }

type peak struct {
	size uint64
	seen time.Time // when the object last had this size
}

// rank is what a ranking needs to know about an object.
type rank struct {
	number uint64 // higher for a younger object
	size   uint64
	wanted bool // the object may be chosen
}

// rounded rounds a size down to three significant bits.
func rounded(size uint64) uint64 {
	shift := max(bits.Len64(size)-3, 0)
	return size >> shift << shift
}

// backlog returns the number of messages by which a queue is ranked. For a stream these are the ones
// that its cursors are behind, so that large streams do not displace queues that need attention.
// For the same reason, the messages of offline MQTT clients do not count.
func backlog(q *census.Queue) uint64 {
	if s := q.Stream; s != nil {
		return s.Cursors.MaxLag + s.Cursors.Missed
	}
	if q.Consumers == 0 && strings.HasPrefix(q.Name, topic.QueuePrefix) {
		return 0
	}
	return q.Messages()
}

// top returns up to limit of the highest ranking queues in the wanted vhosts, and how many others
// those vhosts have. Counting consumers ranks a queue that keeps up above an unused one. Counting the
// seconds by which they are behind keeps a short but slow queue visible.
func (r *ranking) top(now time.Time, queues iter.Seq[*census.Queue], wanted func(vhost string) bool,
	limit int) (chosen []*census.Queue, omitted int) {
	return highest(r, now, queues, limit, func(q *census.Queue) rank {
		size := backlog(q) + discardRank(q, now)
		if q.Consumers > 0 {
			size += uint64(q.Consumers) + uint64(q.Age/time.Second)
		}
		return rank{number: q.Number, size: size, wanted: wanted(q.Vhost)}
	})
}

// highest returns copies of up to limit of the highest ranking wanted objects, and how many other
// wanted ones there are. It records the sizes of all objects in r, and forgets the absent ones.
func highest[T any](r *ranking, now time.Time, objects iter.Seq[*T], limit int,
	rankOf func(*T) rank) (chosen []*T, omitted int) {
	type candidate struct {
		size, number uint64
		object       T
	}
	best := listing.Smallest[candidate]{Limit: limit, Compare: func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.number, b.number))
	}}
	r.mu.Lock()
	defer r.mu.Unlock()
	peaks := make(map[uint64]peak, len(r.peaks))
	var c candidate // declared once, because it escapes to the heap
	for o := range objects {
		current := rankOf(o)
		p := r.peaks[current.number]
		if size := rounded(current.size); size >= p.size || now.Sub(p.seen) >= rankRetention {
			p = peak{size, now}
		}
		if p.size > 0 {
			peaks[current.number] = p
		}
		if current.wanted {
			c = candidate{p.size, current.number, *o}
			best.Add(&c)
			omitted++
		}
	}
	r.peaks = peaks
	for _, c := range best.Sorted() {
		chosen = append(chosen, &c.object)
	}
	return chosen, omitted - len(chosen)
}
