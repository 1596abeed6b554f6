package auth

import (
	"context"
	"time"
)

// A node that has just started may take a moment to apply the cluster's feature level.
const (
	levelTimeout = 3 * time.Second
	levelPoll    = 20 * time.Millisecond
)

// AwaitLevel reports whether the current feature level reaches want shortly, and before ctx ends.
func AwaitLevel(ctx context.Context, current func() uint16, want uint16) bool {
	for start := time.Now(); current() < want; time.Sleep(levelPoll) {
		if time.Since(start) > levelTimeout || ctx.Err() != nil {
			return false
		}
	}
	return true
}
