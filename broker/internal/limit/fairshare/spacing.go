package fairshare

import (
	"math"
	"time"
)

// maxSaved is the idle time for which a Spacing allows further events at once. It makes up for late
// timers.
const maxSaved = 20 * time.Millisecond

// Spacing spaces events evenly. It is the time from which the next event is allowed, measured like
// the arguments of its methods. It starts at the current time, which allows one event.
type Spacing time.Duration

// Allowed returns how many events may happen from now until lead has passed. An interval of 0 sets
// no limit.
func (s Spacing) Allowed(interval, now, lead time.Duration) int {
	switch from := max(time.Duration(s), now-maxSaved); {
	case interval == 0:
		return math.MaxInt32
	case from > now+lead:
		return 0
	default:
		return int(1 + (now+lead-from)/interval)
	}
}

// Take records an event.
func (s *Spacing) Take(interval, now time.Duration) {
	*s = Spacing(max(time.Duration(*s), now-maxSaved) + interval)
}
