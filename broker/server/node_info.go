package server

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/internode/sessioninfo"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// managedNode returns this node as the management API sees it, and lets other nodes ask for its
// report.
func (s *Server) managedNode() management.Node {
	meter, listeners := nodeinfo.NewMeter(), s.listeners()
	report := func() nodeinfo.Report {
		r := meter.Report(slices.Concat(listeners, s.ports.further.describe()), s.figures())
		r.Validity = validity(s.ports.certificates, s.node.Certificate(), s.node.Self())
		r.Time, r.SyncSeconds = time.Now(), s.node.Stats().SyncSeconds
		r.OpenByDefault = s.exposure().Expected
		r.Access = accessDigests(&s.config.Broker, s.config.OAuth, s.config.LDAP)
		r.Access["--auth-http-*"] = s.config.HTTPAuth.digest()
		if s.machine.FeatureLevel() >= fsm.LevelDefaultLogin { // the stored login counts on every node
			delete(r.Access, "--default-user")
			delete(r.Access, "--default-password")
		}
		r.Recent, r.Traffic = new(s.recentDelays()), s.broker.TrafficSummary()
		r.Problems, r.Drained = s.localProblems(), s.ports.gate.drained.Load()
		if !s.ports.gate.isOpen() {
			r.Listeners = slices.DeleteFunc(r.Listeners, isMessaging)
		}
		return r
	}
	s.node.SetDescription(func() []byte { return report().Encode() })
	fixed := listeners
	if s.config.Listeners != nil { // they can change, so health checks read the report
		fixed = nil
	}
	return management.Node{Listeners: fixed, Report: report, Ready: s.ready, Certificates: s.certificates,
		Others:     func(ctx context.Context) map[string]nodeinfo.Report { return nodeinfo.Collect(ctx, s.node) },
		Sessions:   sessioninfo.New(s.node, s.amqp.amqp10.Sessions).Fetch,
		MaxMessage: s.config.AMQP.MaxMessage, Summaries: s.summaries.Between, Drain: s.Drain, Revive: s.Revive}
}

// figures returns the numbers that the process cannot measure by itself.
func (s *Server) figures() nodeinfo.Figures {
	stats := s.broker.Stats()
	sockets, maxSockets := s.broker.Sockets()
	f := nodeinfo.Figures{"sockets_used": uint64(sockets), "sockets_total": uint64(maxSockets),
		"disk_free": s.resources().DiskFree, "io_sync_count": s.node.Stats().Syncs,
		"connection_created": stats.ConnectionsOpened,
		"connection_closed":  stats.ConnectionsOpened - min(uint64(max(stats.Connections, 0)), stats.ConnectionsOpened)}
	if limit := vfs.OpenFiles(); limit > 0 {
		f["fd_total"] = min(limit, 1<<53) // "unlimited" must fit the integers of JSON clients
	}
	if live, _ := s.alarmLimits(); live > 0 {
		f["mem_limit"] = live / 3 * 4 // the budget that Divide was given
	}
	return f
}

// listeners returns the protocols that this node serves. A port that only refuses clients without
// TLS is left out.
func (s *Server) listeners() []nodeinfo.Listener {
	self, mode := s.node.Self(), s.config.ClientTLS.mode()
	var plain, secure, either []nodeinfo.Listener
	for id := range portCount {
		spec := &portTable[id]
		address, bound := spec.announced(self.Clients), s.ports.bound[id]
		if id == metricsPort && bound == "" { // the HTTP port serves the metrics too
			bound = s.HTTPAddr()
		} else if spec.hostOnly {
			address = onHostOf(cmp.Or(address, self.Raft), bound)
		}
		add := func(list *[]nodeinfo.Listener, protocol string, withTLS bool) {
			if bound != "" && protocol != "" {
				*list = append(*list, nodeinfo.Listener{Protocol: protocol, Address: address, Bound: bound, TLS: withTLS})
			}
		}
		if spec.plainAs == spec.secureAs {
			add(&either, spec.plainAs, mode != ClientTLSOff)
			continue
		}
		if mode != ClientTLSRequire {
			add(&plain, spec.plainAs, false)
		}
		if mode != ClientTLSOff {
			add(&secure, spec.secureAs, true)
		}
	}
	if strings.HasSuffix(self.Raft, ":0") { // the network has opened no port
		return slices.Concat(plain, secure, either)
	}
	return append(slices.Concat(plain, secure, either), nodeinfo.Listener{Protocol: nodeinfo.Clustering, Address: self.Raft,
		Bound: s.config.Cluster.RaftAddr, TLS: s.node.Certificate() != nil})
}

// onHostOf returns bound, with a wildcard host replaced by the host of another address.
func onHostOf(other, bound string) string {
	host, port, _ := net.SplitHostPort(bound)
	if otherHost, _, err := net.SplitHostPort(other); err == nil && net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort(otherHost, port)
	}
	return bound
}

// certificates returns the certificates whose expiry would stop clients or nodes from connecting.
func (s *Server) certificates() (list []nodeinfo.Certificate) {
	add := func(use string, chain ...*x509.Certificate) {
		for _, c := range chain {
			if c != nil {
				list = append(list, nodeinfo.Certificate{Use: use, Subject: c.Subject.String(), Expires: c.NotAfter})
			}
		}
	}
	if store := s.ports.certificates; store != nil {
		add("clients", tlsconfig.Chain(store.Certificate())...)
		add("client CA", store.LastRoot())
	}
	add("clustering", tlsconfig.Chain(s.node.Certificate())...)
	return list
}
