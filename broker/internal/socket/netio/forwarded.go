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

// IsOwnHost reports whether a client is on the host that it has dialled: its address is a loopback
// address or the dialled one. Both are HOST:PORT, and any other text is no address.
func IsOwnHost(peer, dialled string) bool {
	from, err := netip.ParseAddrPort(peer)
	to, _ := netip.ParseAddrPort(dialled)
	ip := from.Addr().Unmap()
	return err == nil && (ip.IsLoopback() || ip == to.Addr().Unmap())
}

// DialledAddr returns the address to which the client of a request has connected, or "".
func DialledAddr(r *http.Request) string {
	if addr, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		return addr.String()
	}
	return ""
}

// ForwardedFor returns the client of a request on c if c comes from a listed HTTP proxy, or else nil.
func ForwardedFor(c net.Conn, h http.Header) net.Addr {
	if proxied, ok := c.(interface{ ForwardedFor(http.Header) net.Addr }); ok {
		return proxied.ForwardedFor(h)
	}
	return nil
}

// RequestSource returns the client of a request on c. That is a ProxyAddr if a proxy on this host
// that is not listed has forwarded the request, because a client could have forged the headers.
func RequestSource(c net.Conn, h http.Header) net.Addr {
	if client := ForwardedFor(c, h); client != nil {
		return client
	}
	peer := c.RemoteAddr()
	at, _ := netip.ParseAddrPort(peer.String())
	for name := range h {
		forwarded := strings.HasPrefix(name, "X-Forwarded-") || name == "Forwarded" || name == "X-Real-Ip" || name == "Via"
		if forwarded && IsOwnHost(peer.String(), c.LocalAddr().String()) {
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
