package cluster

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// fakeDNS resolves the names of a test's nodes, and collects their logs.
type fakeDNS struct {
	mu      sync.Mutex // guards the fields below
	records map[string][]netip.Addr
	silent  bool
	logged  strings.Builder
}

func (d *fakeDNS) set(name string, ips ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.records[name] = nil
	for _, ip := range ips {
		d.records[name] = append(d.records[name], netip.MustParseAddr(ip))
	}
}

func (d *fakeDNS) stop(silent bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.records)
	d.silent = silent
}

func (d *fakeDNS) lookup(ctx context.Context, name string) ([]netip.Addr, error) {
	d.mu.Lock()
	ips, silent := d.records[name], d.silent
	d.mu.Unlock()
	if silent {
		<-ctx.Done()
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return ips, nil
}

func (d *fakeDNS) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.logged.Write(p)
}

func (d *fakeDNS) hasLogged(text string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Contains(d.logged.String(), text)
}

func onHost(host, address string) string {
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(host, port)
}

// namedConfigs configures three nodes that advertise and join their node IDs plus a suffix as names.
func namedConfigs(t *testing.T, suffix string) ([]Config, *fakeDNS) {
	configs, dns := threeConfigs(t), &fakeDNS{records: map[string][]netip.Addr{}}
	var join []string
	for i, raft := range freeAddresses(t, len(configs)) {
		c := &configs[i]
		name := c.NodeID + suffix
		host, _, _ := net.SplitHostPort(raft)
		c.RaftAddr, c.GossipAddr = raft, onHost(host, c.GossipAddr)
		c.RaftAdvertise, c.GossipAdvertise = onHost(name, raft), onHost(name, c.GossipAddr)
		c.Clients = Addresses{Native: name + ":5670", AMQP: name + ":5672", HTTP: name + ":15672"}
		c.lookup, c.Logger = dns.lookup, slog.New(slog.NewTextHandler(io.MultiWriter(dns, t.Output()), nil))
		dns.set(name, host)
		join = append(join, c.GossipAdvertise)
	}
	for i := range configs {
		configs[i].Join = join
	}
	return configs, dns
}

func awaitReady(t *testing.T, nodes []*testNode) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, n.server+" to be ready", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return n.Ready(ctx) == nil
		})
	}
}

// awaitMesh waits until each node has opened a new connection to each of the others.
func awaitMesh(t *testing.T, nodes []*testNode) {
	t.Helper()
	for _, n := range nodes {
		for _, other := range without(nodes, n) {
			eventually(t, n.server+" to reach "+other.server, func() bool { return n.streams.Probe(other.server) == nil })
		}
	}
}

func TestClusterWorksWhileDNSIsDown(t *testing.T) {
	t.Parallel()
	for name, silent := range map[string]bool{"no such host": false, "no answer": true} {
		t.Run(name, func(t *testing.T) {
			configs, dns := namedConfigs(t, "")
			nodes := startThree(t, configs)
			awaitReady(t, nodes)
			awaitMesh(t, nodes)
			dns.stop(silent)
			awaitMesh(t, nodes)
			leader := leaderOf(t, nodes)
			rest := without(nodes, leader)
			leader.fail(errors.New("killed"))
			for _, n := range rest { // the evidence that rule 21 requires
				if !n.streams.RefusesConnections(t.Context(), leader.server) {
					t.Errorf("%s does not see that the leader has exited", n.server)
				}
			}
			must(t, leaderOf(t, rest).propose(t, "a"))
			eventually(t, "a warning", func() bool { return dns.hasLogged("using its last known address") })
		})
	}
}

func TestNodeWaitsForItsOwnName(t *testing.T) {
	configs, dns := namedConfigs(t, "")
	dns.set("n1")
	start(t, configs[0]).stop(t)
	nodes := startThree(t, configs)
	if err := nodes[0].Ready(t.Context()); err == nil || !strings.Contains(err.Error(), "does not resolve yet") {
		t.Errorf("readiness: got %v, want the unresolved name", err)
	}
	eventually(t, "a warning", func() bool { return dns.hasLogged("cannot advertise this node yet") })
	host, _, _ := net.SplitHostPort(configs[0].RaftAddr)
	dns.set("n1", host)
	awaitReady(t, nodes)
}

func TestLongestNamesAreAdvertised(t *testing.T) {
	configs, _ := namedConfigs(t, strings.Repeat("x", 253-len("n1")))
	for i := range configs {
		configs[i].NodeID += strings.Repeat("y", 63-len("n1"))
	}
	nodes := startThree(t, configs)
	awaitReady(t, nodes)
	awaitMesh(t, nodes)
	for _, n := range nodes {
		n.book.SetAlive(n.discovery.Members())
		for _, other := range without(nodes, n) {
			if m, _ := n.book.Lookup(other.server); Addresses(m.Clients) != other.config.Clients {
				t.Errorf("%s knows the client addresses of %s as %+v", n.server, other.server, m.Clients)
			}
		}
	}
}

// onOnePort moves the nodes to one Raft and one gossip port, each node on its own loopback address.
func onOnePort(t *testing.T, configs []Config, dns *fakeDNS, hosts []string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has all loopback addresses by default")
	}
	raft, gossip := configs[0].RaftAddr, configs[0].GossipAddr
	for i := range configs {
		c := &configs[i]
		c.RaftAddr, c.GossipAddr = onHost(hosts[i], raft), onHost(hosts[i], gossip)
		c.RaftAdvertise, c.GossipAdvertise = onHost(c.NodeID, raft), onHost(c.NodeID, gossip)
		c.Join = []string{onHost("all", gossip)}
	}
	dns.set("all", hosts...)
}

// Each node restarts at the address of another, and DNS returns the previous addresses for a while.
func TestNodesExchangeAddresses(t *testing.T) {
	configs, dns := namedConfigs(t, "")
	hosts := []string{"127.0.53.1", "127.0.53.2", "127.0.53.3", "127.0.53.1"}
	publish := func(hosts []string) {
		for i, c := range configs {
			dns.set(c.NodeID, hosts[i])
		}
	}
	onOnePort(t, configs, dns, hosts[:3])
	publish(hosts)
	nodes := startThree(t, configs)
	awaitReady(t, nodes)
	for _, n := range nodes {
		n.stop(t)
	}
	onOnePort(t, configs, dns, hosts[1:])
	nodes = startThree(t, configs)
	eventually(t, "a dial of the wrong node", func() bool { return dns.hasLogged("but reached") })
	publish(hosts[1:])
	awaitReady(t, nodes)
	for _, n := range nodes {
		for _, other := range nodes {
			eventually(t, "gossip to follow "+other.server, func() bool {
				m, _ := n.book.Lookup(other.server)
				return n.book.IsAlive(other.server) && m.Gossip == other.config.GossipAddr
			})
		}
	}
	if dns.hasLogged("copies of the same data directory") {
		t.Error("a node that moved was taken for a clone")
	}
}

// Raft would back off after a refusal, and the relay would fall back to an older kind of stream.
func TestAnotherNodeAtTheAddressIsNoRefusal(t *testing.T) {
	nodes := startThree(t, threeConfigs(t))
	awaitReady(t, nodes)
	moved := nodes[1].self()
	moved.Server, moved.Raft = "n4@0123456789abcdef", nodes[2].static.Raft
	nodes[0].book.Learn(moved)
	_, err := nodes[0].DialStream(t.Context(), moved.Server, 16)
	if _, refused := errors.AsType[*RefusedError](err); refused || err == nil || !strings.Contains(err.Error(), `"n3"`) {
		t.Errorf("got %v, want an error that names n3 and is no refusal", err)
	}
}

func TestPeerWithOutdatedDNSUsesGossip(t *testing.T) {
	configs, dns := namedConfigs(t, "")
	hosts := []string{"127.0.54.1", "127.0.54.2", "127.0.54.3"}
	onOnePort(t, configs, dns, hosts)
	outdated := &fakeDNS{records: map[string][]netip.Addr{}}
	outdated.set("all", hosts...)
	for i, c := range configs {
		dns.set(c.NodeID, hosts[i])
	}
	outdated.set("n1", hosts[0])
	outdated.set("n2", "127.0.54.4") // refuses connections
	outdated.set("n3", hosts[1])     // belongs to another node
	configs[0].lookup = outdated.lookup
	nodes := startThree(t, configs)
	awaitMesh(t, nodes)
	eventually(t, "n2 to count as running", func() bool { return !nodes[0].streams.RefusesConnections(t.Context(), nodes[1].server) })
}
