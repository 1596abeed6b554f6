package latency

import (
	"sync/atomic"
	"time"
)

// bounds are the upper bounds of the buckets, in seconds.
var bounds = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5}

// Histogram counts durations in fixed buckets. Safe for concurrent use; the zero value is empty.
type Histogram struct {
	counts [16]atomic.Uint64
	nanos  atomic.Int64
}

// Observe counts one duration.
func (h *Histogram) Observe(d time.Duration) {
	s, i := d.Seconds(), 0
	for i < len(bounds) && s > bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.nanos.Add(int64(d))
}

// Snapshot returns the bucket bounds in seconds, the count of each bucket, and the sum of all
// observations in seconds. The last count has no upper bound. The caller must not modify upper.
func (h *Histogram) Snapshot() (upper []float64, counts []uint64, sum float64) {
	counts = make([]uint64, len(h.counts))
	for i := range h.counts {
		counts[i] = h.counts[i].Load()
	}
	return bounds, counts, time.Duration(h.nanos.Load()).Seconds()
}
