package auth

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

const (
	// maxForwardedWaits applies to each cause of waiting, so that one cannot fail the logins of another.
	// The three causes leave a quarter of a follower's 64 connections to the leader.
	maxForwardedWaits = 16
	// forwardedGrace is how long further logins may wait once that many are waiting. It covers a burst.
	forwardedGrace = 250 * time.Millisecond
)

// forwardedWaits limits the logins of forwarded HTTP requests that wait for one cause. Each occupies
// a connection that the follower's other clients need too.
type forwardedWaits struct {
	mu      sync.Mutex
	waiting int       // those without a deadline
	filled  time.Time // when waiting last reached its limit
}

// begin returns the context for one wait. The caller must call end after the wait.
func (f *forwardedWaits) begin(ctx context.Context) (_ context.Context, end func()) {
	if netio.RelayFrom(ctx) == "" {
		return ctx, func() {}
	}
	return f.enter(ctx)
}

// enter is begin for a request that is known to be forwarded.
func (f *forwardedWaits) enter(ctx context.Context) (_ context.Context, end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting == maxForwardedWaits {
		return context.WithDeadline(ctx, f.filled.Add(forwardedGrace))
	}
	f.waiting++
	if f.waiting == maxForwardedWaits {
		f.filled = time.Now()
	}
	return ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.waiting--
	}
}
