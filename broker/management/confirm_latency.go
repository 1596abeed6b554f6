package management

import "github.com/warrenmq/warren/broker/internal/stats/latency"

// latencyHistory is the response to GET /api/confirm-latency.
type latencyHistory struct {
	IntervalSeconds float64         `json:"interval_seconds"`
	Samples         []latencySample `json:"samples"` // newest first; none for an idle interval
}

type latencySample struct {
	Timestamp  int64   `json:"timestamp"` // the end of the interval, in Unix ms
	Count      uint64  `json:"count"`     // committed publishes
	P50Seconds float64 `json:"p50_seconds"`
	P99Seconds float64 `json:"p99_seconds"`
}

func (c *call) confirmLatency() error {
	history := latencyHistory{latency.Interval.Seconds(), []latencySample{}}
	for _, s := range c.inspection.ConfirmLatency() {
		history.Samples = append(history.Samples, latencySample{s.End.UnixMilli(), s.Count, s.P50.Seconds(), s.P99.Seconds()})
	}
	return c.ok(history)
}
