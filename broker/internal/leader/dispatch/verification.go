package dispatch

import (
	"sync/atomic"
	"time"
)

// verifiedFor is how long deliveries continue after a verification of the leadership.
const verifiedFor = 250 * time.Millisecond

// verification lets a leader deliver whose round trips are too slow for its lease (rule 10). To a
// consumer that subscribed before a verification began, a later delivery looks like one that the
// network has delayed. Without the lease, a new consumer must therefore verify the leadership itself.
type verification struct {
	wanted chan struct{}          // capacity 1
	latest atomic.Pointer[period] // of the last one that succeeded
}

type period struct{ began, ended time.Time }

// mayDeliver reports whether the leader may deliver to its consumers now. If not, the caller must ask
// again after leaseRetry.
func (e *Env) mayDeliver() bool { return e.ledSince(time.Time{}) }

// ledSince is like mayDeliver, and also requires that this node was still the leader at the given time.
// It does not block.
func (e *Env) ledSince(t time.Time) bool {
	if e.LeaseValid() {
		return true
	}
	select {
	case e.verified.wanted <- struct{}{}:
	default:
	}
	p := e.verified.latest.Load()
	return p != nil && !p.began.Before(t) && time.Since(p.ended) < verifiedFor
}

// Verifier returns a function that calls verify on demand, until the leadership ends. Unless it runs,
// deliveries need the lease. Call Verifier before the first dispatcher is created.
func (e *Env) Verifier(verify func() error) (run func()) {
	e.verified.wanted = make(chan struct{}, 1)
	return func() {
		for {
			select {
			case <-e.verified.wanted:
			case <-e.Ended:
				return
			}
			if began := time.Now(); verify() == nil {
				e.verified.latest.Store(&period{began, time.Now()})
			}
		}
	}
}
