package netio

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// ProxyAddr stands for a client behind a proxy that has no address as seen from this host. Its text
// does not parse as an address, so the client never counts as local.
type ProxyAddr netip.AddrPort

func (ProxyAddr) Network() string  { return "proxy" }
func (a ProxyAddr) String() string { return netip.AddrPort(a).String() + " (proxy)" }

// RequestSource returns peer, or a ProxyAddr if a proxy on this host has forwarded the request. It
// ignores the values of the headers, which a client can forge.
func RequestSource(peer net.Addr, h http.Header) net.Addr {
	at, _ := netip.ParseAddrPort(peer.String())
	for name := range h {
		forwarded := strings.HasPrefix(name, "X-Forwarded-") || name == "Forwarded" || name == "X-Real-Ip" || name == "Via"
		if forwarded && at.Addr().IsLoopback() {
			return ProxyAddr(at)
		}
	}
	return peer
}

type relayKey struct{}

// WithRelay returns a context that names the node that received a request from its client.
func WithRelay(ctx context.Context, nodeID string) context.Context {
	return context.WithValue(ctx, relayKey{}, nodeID)
}

// RelayFrom returns the node ID that WithRelay stored, or "" if the request was not relayed.
func RelayFrom(ctx context.Context) string {
	nodeID, _ := ctx.Value(relayKey{}).(string)
	return nodeID
}
