package traffic

import (
	"sync"
	"time"
)

const (
	// Interval is the time between two samples.
	Interval = 5 * time.Second
	// Retention is how far back a history reaches.
	Retention = 10 * time.Minute

	keptSamples = int(Retention/Interval) + 2
	sweepStep   = 1024 // series that Sample checks each time it holds the lock
)

// Kind is the type of a sampled object.
type Kind uint8

// The kinds of objects.
const (
	Total Kind = iota
	Vhost
	Exchange
	Queue
	Connection
	Channel
	Backlog // the Ready messages outside streams, of a vhost or, with the number 0, of all
)

// Key identifies a sampled object. A Number is never reused within its Kind.
type Key struct {
	Kind   Kind
	Number uint64
}

// Recorder keeps the samples of the last Retention. The zero value has none. One goroutine calls
// Sample; Report is safe for concurrent use.
type Recorder struct {
	mu     sync.Mutex
	series map[Key]*series
	times  []time.Time // of the complete samples, oldest first; elements are never modified
	next   int         // number of the next sample
}

// NextSample returns the time from now until the next sample is due. Samples are taken at multiples
// of Interval on the wall clock, like the points of a history, and at least half an Interval apart.
func NextSample(now time.Time) time.Duration {
	return now.Round(Interval).Add(Interval).Sub(now)
}

// Sample takes a sample at time now. collect calls record once for each object, but may omit those
// whose values have always been zero. The history of any other omitted object is dropped.
func (r *Recorder) Sample(now time.Time, collect func(record func(Key, *Values))) {
	collect(r.record)
	r.mu.Lock()
	defer r.mu.Unlock()
	visited := 0
	for key, s := range r.series {
		if s.seen != r.next {
			delete(r.series, key)
		}
		visited++
		if visited%sweepStep == 0 { // lets a waiting Report run
			r.mu.Unlock()
			r.mu.Lock()
		}
	}
	r.times = append(r.times[max(len(r.times)+1-keptSamples, 0):], now)
	r.next++
}

func (r *Recorder) record(key Key, v *Values) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.series[key]
	if s == nil {
		if *v == (Values{}) {
			return
		}
		if r.series == nil {
			r.series = map[Key]*series{}
		}
		s = new(series)
		r.series[key] = s
	}
	s.forget(r.next - keptSamples)
	s.record(r.next, v)
}

// Report describes the sum of some objects, whose values at time now are current. born is when they
// started at zero, or the zero Time if that is unknown.
func (r *Recorder) Report(now, born time.Time, current Values, keys ...Key) *Report {
	report := &Report{Current: current, now: now, born: born}
	r.mu.Lock()
	report.times, report.first = r.times, r.next-len(r.times)
	for _, key := range keys {
		if s := r.series[key]; s != nil {
			report.series = append(report.series, *s)
		}
	}
	r.mu.Unlock()
	report.load(report.recent[:min(len(report.times), len(report.recent))])
	return report
}
