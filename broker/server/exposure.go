package server

import (
	"cmp"
	"context"
	"fmt"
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
	raft, gossip string
	clusterTLS   cluster.TLSMode
	shortSecret  string // names the source of the credentials between nodes, if it could be guessed
	proxied      bool   // a load balancer forwards other hosts to the client ports, wherever they listen

	anonymous               string // as in broker.Config
	localGuest, remoteGuest bool   // the password "guest" is valid on this host, and from other hosts
	openStatus, openMetrics bool   // the HTTP port and the metrics port need no login for metrics
	// defaultLogins holds the flag that gives a login to a port's clients without credentials, or "".
	defaultLogins [portCount]string
}

// exposure names the ports through which a client without credentials can read or change data.
// Each field is one line, or "". Neither holds an address, so that nodes with the same settings
// report the same lines.
type exposure struct {
	Warning  string // what should be closed, with the remedies
	Expected string // what is open by default: a node without a password to its own host, and the metrics port
}

// exposure is zero before Run.
func (s *Server) exposure() exposure {
	if !s.running.Load() { // Raft asks for reports before the broker is attached to the state
		return exposure{}
	}
	p := s.config.reachability(s.nodePorts)
	p.clients, p.anonymous = s.ports.bound.widened(s.ports.further.bound()), s.broker.AnonymousAccess()
	p.localGuest, p.remoteGuest = s.broker.GuestLogins()
	return p.exposure()
}

// Exposure returns one line that names the ports that a node of a new cluster with this configuration
// should close to clients without credentials, and the remedies, or "" if there are none. A running
// node reports the same in its status, where stored users count too.
func (c Config) Exposure() string { return c.exposure().Warning }

// OpenByDefault is like Exposure, for the ports that are expected to need no credentials.
func (c Config) OpenByDefault() string { return c.exposure().Expected }

func (c *Config) exposure() exposure {
	ports, _ := c.NodePorts() // after a refusal, they are those that the settings ask for
	return c.reachability(ports).exposure()
}

func (c *Config) reachability(nodes NodePorts) reachability {
	b := &c.Broker
	p := reachability{
		clients: c.portAddresses().widened(c.Listeners), proxied: c.ClientTLS.proxied(),
		raft: nodes.Raft, gossip: nodes.Gossip, clusterTLS: nodes.Mode, shortSecret: shortSecret(c.Cluster.TLS),
		anonymous: b.Anonymous, localGuest: cmp.Or(b.DefaultPassword, auth.Guest) == auth.Guest,
		openStatus: b.StatusOpen && !b.StatusLogin, openMetrics: c.Metrics.Open || !b.StatusLogin,
	}
	local := b.LoopbackUsers
	if local == nil {
		local = []string{auth.Guest}
	}
	p.remoteGuest = p.localGuest && !slices.Contains(local, cmp.Or(b.DefaultUser, auth.Guest))
	admit := func(d ClientDefaults, kind, flag string, plain, secure portID) {
		if d.User != "" && !slices.Contains(local, d.User) && !slices.Contains(b.RefusedLogins, kind) {
			p.defaultLogins[plain], p.defaultLogins[secure] = flag, flag
		}
	}
	admit(c.AMQP10Defaults, "anonymous", "--amqp10-default-user", amqpPort, amqpsPort)
	admit(c.MQTT.Defaults, "mqtt-anonymous", "--mqtt-default-user", mqttPort, mqttsPort)
	admit(c.STOMP.Defaults, "stomp-anonymous", "--stomp-default-user", stompPort, stompsPort)
	return p
}

// findings collects the parts of one line of an exposure.
type findings []string

// add adds a finding about some ports, unless there are none. The format takes their names.
func (f *findings) add(ports, format string) {
	if ports != "" {
		*f = append(*f, fmt.Sprintf(format, ports))
	}
}

func (p reachability) exposure() exposure {
	var warnings, expected findings
	isOpen := func(address string) bool { return address != "" }
	reachable := func(address string) bool { return isRemote(address) || p.proxied && isOpen(address) }
	var logins []port
	for id, address := range p.clients {
		spec := &portTable[id]
		at := port{"the " + spec.name + " port", address}
		if !spec.readOnly {
			logins = append(logins, at)
		}
		if flag := p.defaultLogins[id]; flag != "" && reachable(address) {
			warnings.add(at.name, "other hosts need no credentials on %s (unset "+flag+")")
		} else if flag != "" {
			expected.add(openPorts(isOpen, at), "any user of this host has the rights of "+flag+" on %s")
		}
	}
	web := port{"the http port", p.clients[httpPort]}
	anonymous := []port{{"the native port", p.clients[nativePort]}, web}
	hostOnly := func(address string) bool { return isOpen(address) && !reachable(address) }
	if open := openPorts(reachable, anonymous...); p.anonymous == auth.AnonymousAny && open != "" {
		warnings.add(open, "other hosts can read and change everything without a login through %s (unset --anonymous)")
		expected.add(openPorts(hostOnly, anonymous...), "any user of this host has full access through %s (--anonymous)")
	} else if p.anonymous == auth.AnonymousAny || p.anonymous == auth.AnonymousLoopback {
		expected.add(openPorts(isOpen, anonymous...), "any user of this host has full access through %s (--anonymous)")
	}
	if open := openPorts(reachable, logins...); p.remoteGuest && open != "" {
		warnings.add(open, "other hosts can log in with the password guest through %s (set --default-password-file)")
		expected.add(openPorts(hostOnly, logins...), "any user of this host can log in with the password guest through %s")
	} else if p.localGuest {
		expected.add(openPorts(isOpen, logins...), "any user of this host can log in with the password guest through %s")
	}
	peers := []port{{"the Raft port", p.raft}, {"the gossip port", p.gossip}}
	remotePeers, remedy := openPorts(isRemote, peers...), " ("+nextTLSStep(p.clusterTLS)+")"
	switch {
	case p.clusterTLS == cluster.TLSRequire:
	case remotePeers != "":
		warnings.add(remotePeers, "other hosts can join the cluster and read all messages through %s"+remedy)
	case len(expected) > 0:
		expected.add(openPorts(isOpen, peers...), "any user of this host can join the cluster through %s")
	default: // the ports for clients are closed, so this is an oversight
		warnings.add(openPorts(isOpen, peers...), "any user of this host can join the cluster and read all messages through %s"+remedy)
	}
	if p.shortSecret != "" {
		warnings.add(remotePeers, "hosts on private networks can guess the short "+p.shortSecret+" through %s, "+
			"and then control the cluster (restart all nodes with a long, random one)")
	}
	if p.openStatus {
		warnings.add(openPorts(reachable, web), "other hosts can list vhosts and queues through %s (unset --status-access)")
	}
	if p.openMetrics {
		expected.add(openPorts(isOpen, port{"the metrics port", p.clients[metricsPort]}), "%s names vhosts and queues without a login")
	}
	return exposure{strings.Join(warnings, "; "), strings.Join(expected, "; ")}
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
	return "restart all nodes with --cluster-secret-file and --cluster-tls accept, then prefer, then require"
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
	if n := len(names); n > 2 {
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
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
// replicated state, on which the password of guest depends.
func (s *Server) watchExposure(ctx context.Context) {
	known := func() bool { return s.machine.ClusterID() != "" && s.node.CaughtUp() }
	logExposure(ctx, s.log, known, func() string { return s.exposure().Warning })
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
			log.Warn("ports are open without protection", "details", now)
			logged = now
		}
	}
}
