package traffic

import (
	"sort"
	"time"
)

// Earlier returns the values at the latest sample that is at least age old. They are zero if the
// object did not exist then. ok is false if there is no such sample, in which case the values are
// those of the first one.
func (r *Report) Earlier(age time.Duration) (v Values, ok bool) {
	v, elapsed := SampleBefore(r, age)
	return v, len(r.times) > 0 && elapsed >= age
}

// SampleBefore returns the values of r.Earlier, and the age of their sample.
func SampleBefore(r *Report, age time.Duration) (v Values, elapsed time.Duration) {
	if len(r.times) == 0 {
		return v, 0
	}
	n := max(sort.Search(len(r.times), func(n int) bool { return r.now.Sub(r.times[n]) < age })-1, 0)
	var sample [1]Values
	for i := range r.series {
		r.series[i].addTo(sample[:], r.first+n)
	}
	return sample[0], r.now.Sub(r.times[n])
}
