package gossip

import (
	"maps"
	"net"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// A node advertises the address to which its name resolves on its own host. Other nodes may have to use
// another: Debian maps a host's name to 127.0.1.1, and a container's port may be published at its host's
// address. A route is the address to which a member's name resolves here. It is used only after it has
// answered, and only if no member advertises it, so an outdated DNS answer never becomes one.

// namedAddress returns a member's gossip address with its name in place of the IP address, or "" if the
// name is unknown.
func (g *Gossip) namedAddress(m peer.Member) string {
	host, _, _ := net.SplitHostPort(m.Raft)
	_, port, _ := net.SplitHostPort(m.Gossip)
	if !g.sharesHost || host == "" || net.ParseIP(host) != nil {
		return ""
	}
	return net.JoinHostPort(strings.ToLower(host), port)
}

// addressLocked returns where this node reaches a member. The caller holds mu.
func (g *Gossip) addressLocked(m peer.Member) string {
	if address, ok := g.routes[g.namedAddress(m)]; ok {
		return address
	}
	return m.Gossip
}

// route redirects a packet or stream for a live member.
func (g *Gossip) route(to memberlist.Address) memberlist.Address {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m, ok := g.alive[to.Name]; ok && len(g.routes) > 0 && m.Gossip == to.Addr {
		to.Addr = g.addressLocked(m)
	}
	return to
}

// setRoutes replaces the routes with the addresses, by named address, that no member advertises.
func (g *Gossip) setRoutes(answered map[string]string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.alive {
		maps.DeleteFunc(answered, func(_, address string) bool { return address == m.Gossip })
	}
	g.routes = answered
}
