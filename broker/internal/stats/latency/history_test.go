package latency_test

import (
	"math"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/latency"
)

var start = time.Unix(1_000_000, 0)

func TestPercentilesAreWeightedAndWithinFivePercent(t *testing.T) {
	for d := 2 * time.Microsecond; d < 10*time.Second; d += d / 7 {
		var h latency.History
		h.Observe(start, 0, 1)
		h.Observe(start, d, 979)
		h.Observe(start, 10*d, 15)
		h.Observe(start.Add(latency.Interval-1), time.Hour, 5)
		if got := h.Samples(start); len(got) != 0 {
			t.Fatalf("got %v before the interval has ended", got)
		}
		end := start.Add(latency.Interval)
		s := h.Samples(end)[0]
		if !s.End.Equal(end) || s.Count != 1000 || math.Abs(float64(s.P50)/float64(d)-1) > .05 || math.Abs(float64(s.P99)/float64(10*d)-1) > .05 {
			t.Fatalf("got %+v, want p50 %v and p99 %v", s, d, 10*d)
		}
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var h latency.History
	now := start
	for range 3600 {
		h.Observe(now, time.Millisecond, 1)
		now = now.Add(time.Second)
	}
	if got := h.Samples(now); len(got) != 121 || !got[0].End.Equal(now) || got[0].Count != 5 {
		t.Errorf("got %d samples, the newest being %+v", len(got), got[0])
	}
	if got := h.Samples(now.Add(-time.Minute)); len(got) != 109 {
		t.Errorf("got %d samples after the clock went back, want 109", len(got))
	}
	if got := h.Samples(now.Add(latency.Retention)); len(got) != 0 {
		t.Errorf("got %v after ten idle minutes", got)
	}
}

func BenchmarkHistoryObserve(b *testing.B) {
	var h latency.History
	for b.Loop() {
		h.Observe(start, time.Millisecond, 100)
	}
}
