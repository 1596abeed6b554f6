package flow

import (
	"context"
	"sync"
	"time"
)

// rateBurst sets the size of a RateLimiter's bucket: it holds the tokens earned in this time, and
// at least one.
const rateBurst = 100 * time.Millisecond

// RateLimiter is a token bucket that enforces the max-publish-rate of a vhost or user. Publishers
// wait in arrival order, and no message is dropped. It uses the leader's monotonic clock, and a new
// leader starts afresh. Safe for concurrent use.
type RateLimiter struct {
	turn chan struct{} // capacity 1; held by the first waiter

	mu      sync.Mutex
	rate    float64       // messages per second; 0 for unlimited; guarded by mu
	tokens  float64       // available messages; guarded by mu
	at      time.Time     // when tokens was last updated; guarded by mu
	waiting int           // callers blocked in Wait, which take precedence over TryTake; guarded by mu
	changed chan struct{} // closed and replaced when the rate changes; guarded by mu
}

func newRateLimiter(rate int64) *RateLimiter {
	return &RateLimiter{turn: make(chan struct{}, 1), changed: make(chan struct{}), rate: float64(rate),
		tokens: 1, at: time.Now()}
}

func (r *RateLimiter) set(rate int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rate == float64(rate) {
		return
	}
	r.refill()
	r.rate = float64(rate)
	close(r.changed)
	r.changed = make(chan struct{})
}

// burst returns the bucket size in messages. The caller holds mu.
func (r *RateLimiter) burst() float64 { return max(1, r.rate*rateBurst.Seconds()) }

// refill adds the tokens earned since the last update. The caller holds mu.
func (r *RateLimiter) refill() {
	now := time.Now()
	r.tokens = min(r.tokens+r.rate*now.Sub(r.at).Seconds(), r.burst())
	r.at = now
}

// Available reports whether TryTake(n) would succeed.
func (r *RateLimiter) Available(n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.has(n)
}

// has reports whether n tokens can be taken without waiting. The caller holds mu.
func (r *RateLimiter) has(n int) bool {
	r.refill()
	return r.rate == 0 || r.waiting == 0 && r.tokens >= float64(n)
}

// TryTake takes n tokens if they are available and no caller is waiting, and reports whether it
// did.
func (r *RateLimiter) TryTake(n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.has(n) {
		return false
	}
	r.tokens -= float64(n)
	return true
}

// Refund returns n tokens that TryTake took.
func (r *RateLimiter) Refund(n int) {
	r.mu.Lock()
	r.tokens += float64(n)
	r.mu.Unlock()
}

// Wait blocks until it has taken n tokens. It also returns nil when ended is closed, because the
// caller's submission will then fail with the cause.
func (r *RateLimiter) Wait(ctx context.Context, n int, ended <-chan struct{}) error {
	r.addWaiting(1)
	defer r.addWaiting(-1)
	select {
	case r.turn <- struct{}{}:
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-r.turn }()
	for {
		left, pause, changed := r.take(n)
		if n = left; n == 0 {
			return nil
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-changed:
		case <-ended:
			timer.Stop()
			return nil
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
		timer.Stop()
	}
}

func (r *RateLimiter) addWaiting(by int) {
	r.mu.Lock()
	r.waiting += by
	r.mu.Unlock()
}

// take takes up to n tokens. It returns how many are still needed, how long to wait for more, and a
// channel that is closed when the rate changes.
func (r *RateLimiter) take(n int) (left int, pause time.Duration, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refill()
	if r.rate == 0 {
		return 0, 0, nil
	}
	taken := min(n, int(r.tokens))
	r.tokens -= float64(taken)
	missing := min(float64(n-taken), r.burst()) - r.tokens
	return n - taken, time.Duration(missing/r.rate*float64(time.Second)) + 1, r.changed
}

// RateLimits is an immutable set of the rate limiters of all vhosts and users. Nil is the empty
// set.
type RateLimits struct {
	vhosts map[uint64]*RateLimiter
	users  map[string]*RateLimiter
}

func updateLimiters[K comparable](old map[K]*RateLimiter, rates map[K]int64) map[K]*RateLimiter {
	fresh := make(map[K]*RateLimiter, len(rates))
	for key, rate := range rates {
		if fresh[key] = old[key]; fresh[key] == nil {
			fresh[key] = newRateLimiter(rate)
		}
		fresh[key].set(rate)
	}
	for key, r := range old {
		if fresh[key] == nil {
			r.set(0) // the limit was removed, so release the publishers that wait for it
		}
	}
	return fresh
}

// Update returns the set for the given rates, in messages per second. Limiters that exist in l are
// carried over with their tokens and waiters.
func (l *RateLimits) Update(vhosts map[uint64]int64, users map[string]int64) *RateLimits {
	if l == nil {
		l = &RateLimits{}
	}
	next := &RateLimits{vhosts: updateLimiters(l.vhosts, vhosts), users: updateLimiters(l.users, users)}
	if len(next.vhosts)+len(next.users) == 0 {
		return nil
	}
	return next
}

// Lookup returns the limiters of a user and a vhost; either may be nil. l must not be nil.
func (l *RateLimits) Lookup(user string, vhost uint64) (ofUser, ofVhost *RateLimiter) {
	return l.users[user], l.vhosts[vhost]
}
