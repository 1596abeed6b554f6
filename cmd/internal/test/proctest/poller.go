package proctest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Poller checks a condition every Interval, for at most Timeout. It also works in a test's cleanup.
type Poller struct{ Timeout, Interval time.Duration }

// Try waits until condition returns nil, and returns its last error if it never does.
func (p Poller) Try(condition func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), p.Timeout)
	defer cancel()
	return poll.Until(ctx, p.Interval, condition)
}

// Eventually is like Try, but ends the test with the error.
func (p Poller) Eventually(t testing.TB, condition func() error) {
	t.Helper()
	Must(t, p.Try(condition))
}

// Await ends the test unless condition becomes true in time.
func (p Poller) Await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	p.Eventually(t, func() error {
		if !condition() {
			return fmt.Errorf("timed out after %v waiting for %s", p.Timeout, what)
		}
		return nil
	})
}
