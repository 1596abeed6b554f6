package traffic

import (
	"sort"
	"time"
)

// Earlier returns the values at the latest sample that is at least age old. They are zero if the
// object did not exist then. ok is false if there is no such sample, in which case the values are
// those of the first one.
func (r *Report) Earlier(age time.Duration) (v Values, ok bool) {
	if len(r.times) == 0 {
		return v, false
	}
	younger := sort.Search(len(r.times), func(n int) bool { return r.now.Sub(r.times[n]) < age })
	var sample [1]Values
	for i := range r.series {
		r.series[i].addTo(sample[:], r.first+max(younger-1, 0))
	}
	return sample[0], younger > 0
}
