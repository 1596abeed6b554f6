package latency

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestBucketsIncludeTheirUpperBound(t *testing.T) {
	var h Histogram
	for _, d := range []time.Duration{0, time.Second, time.Second + time.Millisecond, time.Hour} {
		h.Observe(d)
	}
	upper, counts, sum := h.Snapshot()
	want := make([]uint64, len(upper)+1)
	second := slices.Index(upper, 1)
	want[0], want[second], want[second+1], want[len(upper)] = 1, 1, 1, 1
	if !slices.Equal(counts, want) || math.Abs(sum-3602.001) > 1e-6 {
		t.Errorf("got counts %v and sum %v, want %v and 3602.001", counts, sum, want)
	}
}
