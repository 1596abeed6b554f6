package cli

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// awaitListenName returns true once the host of a listen address resolves, or false if ctx ends
// first. A container's name may appear in DNS some time after the container has started.
func awaitListenName(ctx context.Context, address string, log *slog.Logger,
	lookup func(ctx context.Context, host string) ([]string, error)) bool {
	host, _, _ := net.SplitHostPort(address)
	if host == "" {
		return true
	}
	var failedLog ratelog.Limiter
	for {
		_, err := lookup(ctx, host)
		if err == nil || ctx.Err() != nil {
			return ctx.Err() == nil
		}
		failedLog.Warn(log, "cannot resolve the listen address yet; retrying every second", "name", host, "error", err)
		if !poll.Sleep(ctx, time.Second) {
			return false
		}
	}
}
