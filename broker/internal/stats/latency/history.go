package latency

import (
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// Interval is the time that one Sample covers.
	Interval = 5 * time.Second
	// Retention is how far back a History reaches.
	Retention = 10 * time.Minute

	// Buckets grow by a factor of 2^(1/perDoubling) from 1 µs to 134 s, so the middle of a bucket
	// is within 5% of its contents.
	perDoubling = 8
	buckets     = 27 * perDoubling
)

// Sample describes the durations that ended in one Interval.
type Sample struct {
	End      time.Time // a multiple of Interval
	Count    uint64
	P50, P99 time.Duration
}

// History keeps percentiles for each Interval of the last Retention. It needs no goroutine. Safe
// for concurrent use; the zero value is empty.
type History struct {
	mu      sync.Mutex
	open    Sample // End and Count of the interval that counts belongs to
	counts  [buckets]uint64
	samples []Sample // oldest first
}

// Observe counts n operations that took d and ended at now.
func (h *History) Observe(now time.Time, d time.Duration, n uint64) {
	bucket := int(perDoubling * math.Log2(max(float64(d)/float64(time.Microsecond), 1)))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(now)
	h.counts[min(bucket, buckets-1)] += n
	h.open.Count += n
}

// Samples returns the complete intervals in which something was observed, newest first.
func (h *History) Samples(now time.Time) []Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advance(now)
	samples := slices.Clone(h.samples)
	slices.Reverse(samples)
	return samples
}

// advance completes the open interval unless now is in it or, as when a caller has waited for the
// lock, just before it. It drops the samples that are too old, or in the future after a clock step.
func (h *History) advance(now time.Time) {
	if left := h.open.End.Sub(now); left > 0 && left <= 2*Interval {
		return
	}
	if h.open.Count > 0 {
		h.open.P50, h.open.P99 = h.percentile(50), h.percentile(99)
		h.samples = append(h.samples, h.open)
		clear(h.counts[:])
	}
	h.open = Sample{End: now.Truncate(Interval).Add(Interval)}
	h.samples = slices.DeleteFunc(h.samples, func(s Sample) bool { return s.End.After(now) || now.Sub(s.End) > Retention })
}

func (h *History) percentile(p uint64) time.Duration {
	bucket := 0
	for seen := h.counts[0]; seen*100 < h.open.Count*p; seen += h.counts[bucket] {
		bucket++
	}
	return time.Duration(math.Exp2((float64(bucket)+0.5)/perDoubling) * float64(time.Microsecond))
}
