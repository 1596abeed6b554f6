package traffic

import (
	"slices"
	"sync"
	"time"
)

// Summary is one sample of a cluster, a vhost or a queue. Nodes exchange it as JSON, so its keys must
// keep their meaning.
type Summary struct {
	Timestamp int64 `json:"timestamp"` // Unix ms; 0 if there is no sample
	Backlog   int64 `json:"backlog,omitempty"`
	Unacked   int64 `json:"unacked,omitempty"`

	// Messages per second.
	Published   float32 `json:"published,omitempty"`
	Delivered   float32 `json:"delivered,omitempty"`
	Acked       float32 `json:"acked,omitempty"`
	Redelivered float32 `json:"redelivered,omitempty"`
	Unroutable  float32 `json:"unroutable,omitempty"`

	// Confirm latency; 0 without a publish.
	P50Seconds float32 `json:"p50_seconds,omitempty"`
	P99Seconds float32 `json:"p99_seconds,omitempty"`

	// Only in a History, where a sample describes a period that ends at Timestamp.
	Seconds               float32 `json:"seconds,omitempty"`
	OldestReadyAgeSeconds uint32  `json:"oldest_ready_age_seconds,omitempty"`
}

// Summary describes the latest sample, without latencies. It is zero until there are two.
func (r *Recorder) Summary(now time.Time) Summary {
	total := r.Report(now, time.Time{}, Values{}, Key{Kind: Total})
	if len(total.times) < 2 {
		return Summary{}
	}
	total.Current = *total.Previous()
	rate := func(of ...Metric) float32 { return float32(total.Rate(of...)) }
	return Summary{Timestamp: total.times[len(total.times)-1].Round(Interval).UnixMilli(),
		Backlog: r.Report(now, time.Time{}, Values{}, Key{Kind: Backlog}).Previous()[Ready],
		Unacked: total.Current[Unacked], Published: rate(Publish), Delivered: rate(Deliver, DeliverNoAck, Get, GetNoAck),
		Acked: rate(Ack), Redelivered: rate(Redeliver), Unroutable: rate(ReturnUnroutable, DropUnroutable)}
}

// Summaries keeps the latest summaries of successive leaders. The zero value is empty. Safe for
// concurrent use.
type Summaries struct {
	mu   sync.Mutex
	list []Summary // oldest first, at most keptSamples
}

// Add stores s unless it is zero. It replaces those that are not older, as after a clock step.
func (h *Summaries) Add(s Summary) {
	if s.Timestamp == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = slices.DeleteFunc(h.list, func(old Summary) bool { return old.Timestamp >= s.Timestamp })
	h.list = append(h.list[max(len(h.list)+1-keptSamples, 0):], s)
}

// Between returns the summaries from one time until just before another, oldest first.
func (h *Summaries) Between(from, to time.Time) []Summary {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.list), func(s Summary) bool {
		return s.Timestamp < from.UnixMilli() || s.Timestamp >= to.UnixMilli()
	})
}
