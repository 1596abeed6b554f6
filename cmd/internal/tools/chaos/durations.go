package chaos

import (
	"slices"
	"sync"
	"time"
)

// durations collects latency samples. It is safe for concurrent use.
type durations struct {
	mu      sync.Mutex // guards samples
	samples []time.Duration
}

func (t *durations) add(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.samples = append(t.samples, d)
}

// Summary describes a set of durations in milliseconds. Count is the number of samples.
type Summary struct {
	Count  int     `json:"times"`
	Min    float64 `json:"min_ms"`
	Median float64 `json:"median_ms"`
	P90    float64 `json:"p90_ms"`
	Max    float64 `json:"max_ms"`
}

func (t *durations) summary() Summary {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(t.samples)
	if n == 0 {
		return Summary{}
	}
	slices.Sort(t.samples)
	ms := func(i int) float64 { return float64(t.samples[i].Microseconds()) / 1e3 }
	return Summary{Count: n, Min: ms(0), Median: ms(n / 2), P90: ms(n * 9 / 10), Max: ms(n - 1)}
}
