package server

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
)

// exposureInterval is how often the node checks whether its open ports have changed.
const exposureInterval = time.Second

// reachability describes how a node can be reached. An address is "" if its listener is disabled.
type reachability struct {
	clients      portAddresses
	raft, gossip string // listen addresses
	anonymous    bool   // clients on any host may act without a login
	guest        bool   // the default user has the password "guest", also for other hosts
	clusterTLS   cluster.TLSMode
	shortSecret  string // names the source of the credentials between nodes, if it could be guessed
	proxied      bool   // a load balancer forwards other hosts to the client ports, wherever they listen

	// These two are likely oversights, and are reported even if every port is on loopback.
	bypass  bool // anonymous access is only the default, and bypasses the cluster's passwords
	renamed bool // the default user is not called guest, so --loopback-users does not confine it
}

// exposure returns one line that names the ports that are open to other hosts without a login, and
// the remedies. It returns "" if there are none, and before Run. The line holds no addresses, so
// that nodes with the same settings report the same line.
func (s *Server) exposure() string {
	if !s.running.Load() { // Raft asks for reports before the broker is attached to the state
		return ""
	}
	c := &s.config.Cluster
	return reachability{
		clients: s.ports.bound.widened(s.ports.further.bound()),
		raft:    cmp.Or(c.RaftAddr, cluster.DefaultRaftAddr), gossip: cmp.Or(c.GossipAddr, cluster.DefaultGossipAddr),
		anonymous: s.broker.AnonymousAccess() == "any", guest: s.broker.GuestExposed(),
		clusterTLS: cmp.Or(s.config.NodeTLS.mode(), c.TLS.Mode), shortSecret: shortSecret(c.TLS),
		proxied: s.config.ClientTLS.proxied(), bypass: s.broker.AnonymousBypassesPasswords(),
		renamed: cmp.Or(s.config.Broker.DefaultUser, auth.Guest) != auth.Guest,
	}.exposure()
}

// Exposure returns one line that names the ports that a node of a new cluster with this
// configuration would open to other hosts without a login, and the remedies, or "" if there are
// none. A running node reports the same in its status, where stored users count too.
func (c Config) Exposure() string {
	b := &c.Broker
	guest := cmp.Or(b.DefaultPassword, auth.Guest) == auth.Guest
	local := b.LoopbackUsers
	if local == nil {
		local = []string{auth.Guest}
	}
	return reachability{
		clients: c.portAddresses().widened(c.Listeners),
		raft:    cmp.Or(c.Cluster.RaftAddr, cluster.DefaultRaftAddr), gossip: cmp.Or(c.Cluster.GossipAddr, cluster.DefaultGossipAddr),
		anonymous:  b.Anonymous == auth.AnonymousAny || b.Anonymous == "" && guest,
		guest:      guest && !slices.Contains(local, cmp.Or(b.DefaultUser, auth.Guest)),
		clusterTLS: cmp.Or(c.NodeTLS.mode(), c.Cluster.TLS.Mode),
		proxied:    c.ClientTLS.proxied(), renamed: cmp.Or(b.DefaultUser, auth.Guest) != auth.Guest,
	}.exposure()
}

func (p reachability) exposure() string {
	var problems []string
	reachable := func(address string) bool { return isRemote(address) || p.proxied && address != "" }
	var anonymous []port
	remoteLogins := false
	for id, address := range p.clients {
		spec := &portTable[id]
		if spec.anonymousAs != "" && address != "" {
			anonymous = append(anonymous, port{spec.anonymousAs, address})
		}
		remoteLogins = remoteLogins || !spec.readOnly && reachable(address)
	}
	open := openPorts(reachable, anonymous...)
	switch {
	case open != "" && p.anonymous:
		problems = append(problems, "other hosts can make changes without a login through "+open+
			" (set --anonymous loopback or none)")
	case p.bypass && len(anonymous) > 0:
		problems = append(problems, "any client that reaches this node, also through a proxy, has full access "+
			"without a login (set --anonymous none)")
	}
	switch {
	case p.guest && remoteLogins:
		problems = append(problems, "other hosts can log in with the password guest (set --default-password)")
	case p.guest && p.renamed:
		problems = append(problems, "the default user has the password guest and is not confined to this host "+
			"(set --default-password)")
	}
	open = openPorts(isRemote, port{"the Raft port", p.raft}, port{"the gossip port", p.gossip})
	if open != "" && p.clusterTLS != cluster.TLSRequire {
		problems = append(problems, "other hosts can join the cluster and read all messages through "+open+
			" ("+nextTLSStep(p.clusterTLS)+")")
	}
	if open != "" && p.shortSecret != "" {
		problems = append(problems, "hosts on private networks can guess the short "+p.shortSecret+" through "+open+
			", and then control the cluster (restart all nodes with a long, random one)")
	}
	return strings.Join(problems, "; ")
}

func shortSecret(t cluster.TLS) string {
	if t.ShortSecret {
		return t.Secret
	}
	return ""
}

func nextTLSStep(mode cluster.TLSMode) string {
	switch mode {
	case cluster.TLSAccept:
		return "restart all nodes with --cluster-tls prefer, then require"
	case cluster.TLSPrefer:
		return "set --cluster-tls require once all nodes run with prefer"
	}
	return "run warren tls init, then restart all nodes with --tls-dir and --cluster-tls accept, then prefer, " +
		"then require"
}

type port struct{ name, address string }

// openPorts joins the names of the ports that other hosts can reach.
func openPorts(reachable func(address string) bool, all ...port) string {
	var names []string
	for _, p := range all {
		if reachable(p.address) {
			names = append(names, p.name)
		}
	}
	return strings.Join(names, " and ")
}

// isRemote reports whether other hosts may be able to reach a listen address. Names are not
// resolved: all but localhost count as reachable.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.Unmap().IsLoopback()
	}
	return !strings.EqualFold(strings.TrimSuffix(host, "."), "localhost")
}

// watchExposure logs the node's exposure and each change of it, until ctx ends. It waits for the
// replicated state, on which anonymous access depends.
func (s *Server) watchExposure(ctx context.Context) {
	known := func() bool { return s.machine.ClusterID() != "" && s.node.CaughtUp() }
	logExposure(ctx, s.log, known, s.exposure)
}

func logExposure(ctx context.Context, log *slog.Logger, known func() bool, exposure func() string) {
	tick := time.NewTicker(exposureInterval)
	defer tick.Stop()
	logged := ""
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if !known() {
			continue
		}
		switch now := exposure(); now {
		case logged:
		case "":
			log.Info("no port is unprotected any more")
			logged = now
		default:
			log.Warn("ports are open to other hosts without protection", "details", now)
			logged = now
		}
	}
}
