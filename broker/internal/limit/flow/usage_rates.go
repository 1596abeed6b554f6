package flow

import (
	"math"
	"time"
)

// smoothingTime is the time constant of an ewmaRate. Smoothing is needed because garbage
// collections and snapshots free memory in steps.
const smoothingTime = 2 * time.Second

// ewmaRate is the exponentially weighted moving average of a byte count's rate of change.
type ewmaRate struct {
	last uint64
	rate float64 // bytes per second; negative while the count falls
}

func (t *ewmaRate) observe(now uint64, elapsed time.Duration) {
	if elapsed > 0 {
		weight := 1 - math.Exp(-elapsed.Seconds()/smoothingTime.Seconds())
		t.rate += weight * ((float64(now)-float64(t.last))/elapsed.Seconds() - t.rate)
	}
	t.last = now
}

// usageRates estimates how much of the incoming data stays in memory. Not safe for concurrent use.
type usageRates struct {
	at                       time.Time
	taken, memory, unwritten ewmaRate
}

// sample reads the current usage. It returns the rates, in bytes per second, at which data leaves
// memory and is written to message files. Each is the ingress rate minus the growth of the
// respective usage.
func (t *usageRates) sample(w *Watermarks, now time.Time) (memory, unwritten float64) {
	var elapsed time.Duration
	if !t.at.IsZero() {
		elapsed = now.Sub(t.at)
	}
	t.at = now
	read := func(t *ewmaRate, f func() uint64) {
		if f != nil {
			t.observe(f(), elapsed)
		}
	}
	read(&t.taken, w.Taken)
	read(&t.memory, w.MemoryUsed)
	read(&t.unwritten, w.Unwritten)
	return max(0, t.taken.rate-t.memory.rate), max(0, t.taken.rate-t.unwritten.rate)
}
