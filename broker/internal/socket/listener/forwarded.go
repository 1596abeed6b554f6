package listener

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// ForwardedFor implements netio.ForwardedFor.
func (c *conn) ForwardedFor(h http.Header) net.Addr {
	peer := c.RemoteAddr()
	if peer == netio.ProxyAddr(c.proxy) { // it may send a PROXY header, but has not
		peer = c.Conn.RemoteAddr()
	}
	client := forwardedClient(c.listener.port.HTTPProxies, peer, h.Values("X-Forwarded-For"))
	if at, ok := client.(*net.TCPAddr); ok && netio.IsOwnHost(at.String(), c.LocalAddr().String()) {
		return netio.ProxyAddr(at.AddrPort())
	}
	return client
}

// forwardedClient returns nil unless peer is one of the proxies. Each proxy appends its own peer to
// the header, so the client is the last entry that is not a proxy; earlier entries may be forged.
// The result is never local. It has the port of peer, which tells a client's connections apart.
func forwardedClient(proxies []netip.Prefix, peer net.Addr, header []string) net.Addr {
	at, listed := findProxy(proxies, peer)
	if !listed {
		return nil
	}
	for _, entry := range slices.Backward(strings.Split(strings.Join(header, ","), ",")) {
		ip := parseForwarded(strings.TrimSpace(entry))
		if !ip.IsValid() {
			return netio.ProxyAddr(at)
		}
		if at, listed = findProxy(proxies, net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, at.Port()))); !listed {
			break
		}
	}
	if at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		return netio.ProxyAddr(at)
	}
	return net.TCPAddrFromAddrPort(at)
}

// parseForwarded parses an IP address with an optional port. It returns the zero value on failure.
func parseForwarded(entry string) netip.Addr {
	if host, _, err := net.SplitHostPort(entry); err == nil {
		entry = host
	}
	ip, _ := netip.ParseAddr(strings.Trim(entry, "[]"))
	return ip.WithZone("")
}
