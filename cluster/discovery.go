package cluster

import (
	"net"
	"net/netip"
	"slices"

	"github.com/warrenmq/warren/cluster/internal/alone"
	"github.com/warrenmq/warren/cluster/internal/gossip"
	"github.com/warrenmq/warren/cluster/internal/resolve"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// peerNetwork returns the network that dials other nodes. A custom network interprets host names
// itself.
func (c *Config) peerNetwork(names *resolve.Cache) transport.Network {
	if tcp, ok := c.Network.(transport.TCP); ok {
		return resolve.Dialer{Names: names, DialIP: tcp.Dial}
	}
	return c.Network
}

func (n *Node) startDiscovery(names *resolve.Cache) error {
	if n.config.Alone {
		n.discovery = alone.NewDiscovery(n.self())
		return nil
	}
	if n.config.Discovery != nil {
		d, err := n.config.Discovery(n.Self())
		if d != nil {
			n.discovery = customDiscovery{d}
		}
		return err
	}
	g, err := gossip.Start(n.self(), gossip.Options{
		Addr: n.config.GossipAddr, Advertise: n.config.GossipAdvertise, Join: n.config.Join,
		Encryption: n.config.TLS.gossipOptions(), Admit: n.config.TLS.peerFilter(n.log), Names: names, Logger: n.log,
	})
	if err != nil {
		return err
	}
	n.discovery = g
	return nil
}

// gossipAddress returns the gossip address that this node advertises now.
func (n *Node) gossipAddress() string {
	if g, ok := n.discovery.(*gossip.Gossip); ok {
		return g.Address()
	}
	return n.static.Gossip
}

// advertiseErr returns why other nodes cannot discover this node yet, or nil if they can.
func (n *Node) advertiseErr() error {
	if g, ok := n.discovery.(*gossip.Gossip); ok {
		return g.Err()
	}
	return nil
}

// unansweredPeers returns the entries of the join list whose nodes are unknown while this node is
// empty. A custom discovery does not use that list.
func (n *Node) unansweredPeers() []string {
	if g, ok := n.discovery.(*gossip.Gossip); ok && n.empty.Load() {
		return g.Unanswered(n.config.joinPeers(g.Address()))
	}
	return nil
}

// maxJoinPeers returns how many other nodes the join list may lead to. A list that is too short for
// the expected nodes and has a name counts as more than expected, because a name can have any number
// of addresses.
func (c *Config) maxJoinPeers(bound string) int {
	peers := c.joinPeers(bound)
	isName := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		_, err := netip.ParseAddr(host)
		return err != nil
	}
	if c.Discovery == nil && len(peers) < c.BootstrapExpect-1 && slices.ContainsFunc(peers, isName) {
		return c.BootstrapExpect
	}
	return len(peers)
}
