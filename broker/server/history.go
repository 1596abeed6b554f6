package server

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/nodeinfo"
)

// keepHistory samples the figures of which this node keeps a history, until ctx ends.
func (s *Server) keepHistory(ctx context.Context) {
	tick := time.NewTicker(timelineInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.recentDelays()
		case <-ctx.Done():
			return
		}
	}
}

// recentDelays samples this node's delays, and returns those of the last minute.
func (s *Server) recentDelays() nodeinfo.Delays {
	stats := s.node.Stats()
	return s.recent.Observe(time.Now(),
		nodeinfo.Delays{Syncs: stats.Syncs, SyncSeconds: stats.SyncSeconds, PausedSeconds: stats.PausedSeconds})
}
