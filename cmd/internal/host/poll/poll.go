// Package poll waits for a time or for a condition, until a context ends.
package poll

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Until calls check, with a pause between calls, until it returns nil. If ctx ends first, Until
// returns the last error from before that: an interrupted call reports only its interruption.
func Until(ctx context.Context, pause time.Duration, check func() error) (last error) {
	for {
		if err := check(); err == nil || last == nil || ctx.Err() == nil {
			last = err
		}
		if last == nil || !Sleep(ctx, pause) {
			return last
		}
	}
}
