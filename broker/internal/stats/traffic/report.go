package traffic

import (
	"slices"
	"sort"
	"time"
)

// minWindow is the shortest time over which a rate is computed, so that the first few messages of a
// new object do not appear as a spike.
const minWindow = time.Second

// Report holds the current values of an object and its history. Methods that take several metrics
// describe their sum. Not safe for concurrent use.
type Report struct {
	Current Values
	Backlog *Report // see the Kind; nil except for vhosts and their total

	now, born time.Time
	series    []series
	times     []time.Time // of the samples, oldest first
	first     int         // number of the sample at times[0]
	recent    [2]Values   // the last samples, oldest first
	all       []Values    // the samples at times; nil until History needs them
}

// load fills into with the most recent samples.
func (r *Report) load(into []Values) {
	for i := range r.series {
		r.series[i].addTo(into, r.first+len(r.times)-len(into))
	}
}

// Rate returns the change per second between the last two samples. For an object that is younger
// than those, it is the average over its life. If the samples are equal, a change since then is
// spread over one Interval, so that new traffic shows at once. The rate of a counter is never
// negative.
func (r *Report) Rate(of ...Metric) float64 {
	n, current := len(r.times), r.Current.Sum(of...)
	var change int64
	var window time.Duration
	switch {
	case n == 0:
		return 0
	case r.born.After(r.times[max(n-2, 0)]) && r.recent[0].Sum(of...) == 0:
		change, window = current, r.now.Sub(r.born)
	case n == 1:
		change, window = current-r.recent[0].Sum(of...), r.now.Sub(r.times[0])
	default:
		last := r.recent[1].Sum(of...)
		if change, window = last-r.recent[0].Sum(of...), r.times[n-1].Sub(r.times[n-2]); change == 0 {
			change, window = current-last, max(r.now.Sub(r.times[n-1]), Interval)
		}
	}
	if !isGauge(of) { // a sample may be more recent than Current
		change = max(change, 0)
	}
	return float64(change) / max(window, minWindow).Seconds()
}

func isGauge(of []Metric) bool { return slices.Contains(of, Ready) || slices.Contains(of, Unacked) }

// Previous returns the values at the last sample.
func (r *Report) Previous() *Values { return &r.recent[min(max(len(r.times)-1, 0), 1)] }

// IdleSince returns a time since which nothing has changed. idle is false if there was a change
// after the last but one sample, or the object is younger than that.
func (r *Report) IdleSince() (since time.Time, idle bool) {
	n, current := len(r.times), r.Current
	if current[Stalled] = r.Previous()[Stalled]; n < 2 || current != *r.Previous() {
		return since, false
	}
	active := 0
	for i := range r.series {
		active = max(active, r.series[i].active)
	}
	if active >= r.first+n-1 || r.born.After(r.times[n-2]) {
		return since, false
	}
	if active >= r.first {
		since = r.times[active-r.first]
	} else { // the time of that sample is no longer stored
		since = r.times[0].Add(-time.Duration(r.first-active) * Interval)
	}
	if r.born.After(since) {
		since = r.born
	}
	return since, true
}

// Span selects the points of a history: one every Step, reaching back by Age. Step is positive.
type Span struct{ Age, Step time.Duration }

// Points returns the length of a history with this span.
func (s Span) Points() int { return int(min(s.Age, Retention)/s.Step) + 1 }

// Point is a value in a history.
type Point struct {
	Time  time.Time
	Value int64
}

// SampledSince returns the time before which a history has no sample, and repeats the oldest one.
func (r *Report) SampledSince() time.Time {
	if len(r.times) == 0 {
		return r.now
	}
	return r.times[0].Add(-Interval / 2)
}

// History returns past values, newest first, at multiples of the span's step in Unix time. Each is
// that of the nearest sample, or the current value if there is no sample yet.
func (r *Report) History(span Span, of ...Metric) []Point {
	if r.all == nil {
		r.all = make([]Values, len(r.times))
		r.load(r.all)
	}
	newest := r.now
	if n := len(r.times); n > 0 {
		newest = r.times[n-1].Round(Interval)
	}
	if newest.After(r.now) { // the first sample is taken at any time
		newest = r.now
	}
	newest = time.UnixMilli(newest.UnixMilli() - newest.UnixMilli()%span.Step.Milliseconds())
	points := make([]Point, span.Points())
	for i := range points {
		at := newest.Add(-time.Duration(i) * span.Step)
		later := sort.Search(len(r.times), func(n int) bool { return r.times[n].After(at.Add(Interval / 2)) })
		values := &r.Current
		if len(r.all) > 0 {
			values = &r.all[max(later-1, 0)]
		}
		points[i] = Point{at, values.Sum(of...)}
	}
	return points
}
