package server

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/admin/metrics"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
)

// Metrics configures the Prometheus metrics.
type Metrics struct {
	// Addr is the listen address of an additional port that serves only the metrics. It may be "".
	Addr string
	// MaxQueues limits the queues that get series of their own, and separately the connections and
	// the channels. With zero, the metrics hold only totals.
	MaxQueues int

	// The following fields apply only to the additional ports.
	Path      string // also serves what /metrics does; may be ""
	PerObject bool   // /metrics serves what /metrics/per-object does
	Open      bool   // no login is needed despite broker.Config.StatusLogin, nor for the console's page
}

const scrapeReadyTimeout = 500 * time.Millisecond // for the readiness check of a scrape

// metricSources connects the metrics to this node. report measures the process.
func (s *Server) metricSources(report func() nodeinfo.Report) metrics.Config {
	node := func(ctx context.Context) metrics.Node {
		ctx, cancel := context.WithTimeout(ctx, scrapeReadyTimeout)
		defer cancel()
		ready := s.ready(ctx) == nil
		self, clusterID := s.broker.Self()
		applied, _ := s.machine.Applied()
		_, short := s.broker.Alarm()
		exported, dropped := s.spans.Counts()
		maxLiveHeap, minDiskFree := s.alarmLimits()
		return metrics.Node{ID: self.NodeID, Name: s.broker.NodeName(self.NodeID),
			Version: s.config.Cluster.Version, ClusterName: s.broker.ClusterName(),
			ClusterID: clusterID, Ready: ready, LDAPFailures: s.ldapFailures(), HTTPAuthFailures: s.service.Failures(),
			SpansExported: exported, SpansDropped: dropped,
			Report: report(), Raft: s.node.Stats(), Presence: s.node.Presence(), AppliedIndex: applied,
			MemoryAlarm: strings.Contains(short, "memory"), DiskAlarm: strings.Contains(short, "disk"),
			LiveHeap: liveHeap(), MaxLiveHeap: maxLiveHeap, MinDiskFree: minDiskFree, RemovedBytes: s.disk.removal.Waiting()}
	}
	links := func() []federation.Status { return federation.Current(s.shovels.runner) }
	return metrics.Config{Node: node, Census: s.broker.Census, Links: links, MaxObjects: max(s.config.Metrics.MaxQueues, 0)}
}

// route returns the route that answers a path of a metrics port.
func (m Metrics) route(path string) string {
	rest, found := strings.CutPrefix(strings.TrimSuffix(path, "/"), strings.TrimSuffix("/"+strings.Trim(m.Path, "/"), "/"))
	if m.Path != "" && found && metrics.IsPath(metrics.Path+rest) {
		path = metrics.Path + rest
	}
	if m.PerObject && path == metrics.Path {
		return metrics.PerObjectPath
	}
	return path
}

// serveMetrics serves the metrics port until it is closed.
func (s *Server) serveMetrics(l *listener.Listener) {
	serveHTTP(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := s.config.Metrics.route(r.URL.EscapedPath()); metrics.IsPath(path) {
			r = r.Clone(r.Context())
			r.URL.Path, r.URL.RawPath = path, ""
			if s.config.Metrics.Open || !s.config.Broker.StatusLogin {
				r = httpauth.AsLocalAdministrator(r, "metrics")
			}
			s.routes.ServeHTTP(w, r)
		} else {
			http.Error(w, "this port serves only "+metrics.Path+", "+metrics.PerObjectPath+" and "+metrics.DetailedPath,
				http.StatusNotFound)
		}
	}), func(*http.Request) bool { return false })
}

// MetricsAddr returns the address of the metrics listener, or "" if it is disabled.
func (s *Server) MetricsAddr() string { return s.ports.bound[metricsPort] }
