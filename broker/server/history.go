package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// keepHistory samples the figures of which this node keeps a history, until ctx ends.
func (s *Server) keepHistory(ctx context.Context) {
	tick := time.NewTicker(traffic.Interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.recentDelays()
			s.summaries.Add(s.leadersSummary(ctx))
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

// leadersSummary returns the leader's latest sample, with which this node continues the overview's
// charts if it becomes the leader. It is zero if there is none.
func (s *Server) leadersSummary(ctx context.Context) traffic.Summary {
	l := s.node.Leadership()
	if l.Local || l.Server == "" || s.HTTPAddr() == "" {
		return s.broker.TrafficSummary()
	}
	ctx, cancel := context.WithTimeout(ctx, diagnosticsTimeout)
	defer cancel()
	var r nodeinfo.Report
	if data, err := s.node.Describe(ctx, l.Server); err != nil || json.Unmarshal(data, &r) != nil {
		return traffic.Summary{}
	}
	return r.Traffic
}
