package drain

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// The limits of the time over which a Forecast measures the change of a backlog.
const (
	minTrend = 10 * time.Second
	maxTrend = 5 * time.Minute
)

// Forecast says where the backlog of a queue is heading. It is zero unless clients consume the queue.
type Forecast struct {
	Behind        time.Duration // age of the oldest ready message, if that is at least the Window
	FallingBehind bool          // the queue is behind, and its backlog is not shrinking
	EmptyIn       time.Duration // at the recent rates; 0 if unknown
}

// Predict returns the forecast of a queue that is not paused, given the age of its oldest ready message.
//
// It measures the backlog's change over half of that age. A burst then stops counting as growth once
// it is over, and the verdict on an old backlog does not follow every fluctuation.
func Predict(r *traffic.Report, age time.Duration, consumers int) (f Forecast) {
	if age < minTrend || consumers == 0 && !measure(r, Window).polled {
		return f
	}
	if age >= Window {
		f.Behind = age
	}
	then, elapsed := traffic.SampleBefore(r, min(max(age/2, minTrend), maxTrend))
	if elapsed < minTrend { // a new leader
		return f
	}
	backlog := func(v *traffic.Values) int64 { return v.Sum(traffic.Ready, traffic.Unacked) }
	shrunk := backlog(&then) - backlog(&r.Current)
	if shrunk <= 0 {
		f.FallingBehind = f.Behind > 0
		return f
	}
	const longest = 1e9 // seconds; keeps the Duration from overflowing
	seconds := float64(r.Current[traffic.Ready]) / float64(shrunk) * elapsed.Seconds()
	f.EmptyIn = time.Duration(min(seconds, longest)+1) * time.Second
	return f
}
