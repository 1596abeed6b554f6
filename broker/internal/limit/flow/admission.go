package flow

import (
	"context"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/limit/waits"
)

// Admission decides when one session may publish. Safe for concurrent use once its fields are set.
type Admission struct {
	Controller *Controller
	Account    *Account
	Rates      *atomic.Pointer[RateLimits]
	User       string
	Vhost      uint64
	Unlimited  bool            // no rate limit applies
	Ended      <-chan struct{} // closed when the session ends; waits then return nil
	Waits      *waits.Account  // may be nil
}

// Paced reports whether the session is throttled near a watermark.
func (a *Admission) Paced() bool { return a.Controller.pacer.Throttles(a.Account) }

// Gated reports whether the session has a rate limit or is Paced.
func (a *Admission) Gated() bool {
	ofUser, ofVhost := a.rateLimiters()
	return ofUser != nil || ofVhost != nil || a.Paced()
}

// WaitForCapacity waits while the session is throttled near a watermark or publishes are blocked.
func (a *Admission) WaitForCapacity(ctx context.Context) error {
	if a.Paced() {
		a.Waits.Begin(waits.NearAlarm)
		err := a.Controller.pacer.Wait(ctx, a.Account, a.Ended)
		a.Waits.End(waits.NearAlarm)
		if err != nil {
			return err
		}
	}
	if !a.Controller.Blocked() {
		return nil
	}
	a.Waits.Begin(waits.Alarm)
	defer a.Waits.End(waits.Alarm)
	return a.Controller.Wait(ctx, a.Ended)
}

// UnderPressure reports whether the session's publishes would wait for memory or disk space.
func (a *Admission) UnderPressure() bool { return a.Controller.Blocked() || a.Paced() }

// rateLimiters returns the limiters that apply to the session; either may be nil. If the cluster
// has no rate limits, it costs one atomic load.
func (a *Admission) rateLimiters() (ofUser, ofVhost *RateLimiter) {
	r := a.Rates.Load()
	if r == nil || a.Unlimited {
		return nil, nil
	}
	return r.Lookup(a.User, a.Vhost)
}

// Wait waits for capacity, and then until the rate limits allow n messages.
func (a *Admission) Wait(ctx context.Context, n int) error {
	if err := a.WaitForCapacity(ctx); err != nil {
		return err
	}
	ofUser, ofVhost := a.rateLimiters()
	for _, r := range []*RateLimiter{ofUser, ofVhost} {
		if r == nil || r.TryTake(n) {
			continue
		}
		a.Waits.Begin(waits.RateLimit)
		err := r.Wait(ctx, n, a.Ended)
		a.Waits.End(waits.RateLimit)
		if err != nil {
			return err
		}
	}
	return nil
}

// RateAllows reports whether the rate limits allow the session to publish a message now.
func (a *Admission) RateAllows() bool {
	ofUser, ofVhost := a.rateLimiters()
	return (ofUser == nil || ofUser.Available(1)) && (ofVhost == nil || ofVhost.Available(1))
}

// TakeRate counts n messages against the session's rate limits if both allow them now, and reports
// whether they do.
func (a *Admission) TakeRate(n int) bool {
	ofUser, ofVhost := a.rateLimiters()
	if ofUser != nil && !ofUser.TryTake(n) {
		return false
	}
	if ofVhost == nil || ofVhost.TryTake(n) {
		return true
	}
	if ofUser != nil {
		ofUser.Refund(n)
	}
	return false
}
