package auth

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/throttle"
)

// A source that has used up its budget of failures is first slowed down: each of its logins, right
// or wrong, is checked after throttleDelay. That holds a sequential guesser to the budget's rate
// without locking out other clients on its host. Concurrent guesses run up a debt, and beyond
// maxThrottleDebt logins are refused without a check.
const (
	throttleDelay   = time.Second
	maxThrottleDebt = 100 * time.Second
)

// admit returns a Throttled *LoginError if the attempt must not be checked.
func (a *Authenticator) admit(attempt throttle.Attempt) *LoginError {
	if wait := a.throttle.Admit(attempt); wait > maxThrottleDebt {
		return throttled(wait - maxThrottleDebt)
	}
	return nil
}

func throttled(retryAfter time.Duration) *LoginError {
	err := explain(Throttled, "too many failed logins from this address; try again later")
	err.RetryAfter = retryAfter
	return err
}

// awaitTurn delays an attempt from a source that has failed often, and then calls admit.
func (a *Authenticator) awaitTurn(ctx context.Context, attempt throttle.Attempt) *LoginError {
	wait := a.throttle.Admit(attempt)
	if wait == 0 {
		return nil
	}
	if wait <= maxThrottleDebt {
		ctx, end := a.throttleWaits.begin(ctx)
		defer end()
		select {
		case <-time.After(throttleDelay):
		case <-ctx.Done():
			return throttled(throttleDelay)
		}
	}
	return a.admit(attempt)
}
