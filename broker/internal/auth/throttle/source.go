package throttle

import (
	"net"
	"net/netip"
	"strings"
)

// ipv6SourceBits is the length of the prefix within which one IPv6 host can choose its address.
const ipv6SourceBits = 64

// source is what a peer cannot change by reconnecting. At most one field is set.
type source struct {
	addr netip.Addr
	name string // a host that is not an IP address
}

// sourceOf parses a host with an optional port. It ignores everything after the first space.
func sourceOf(peer string) source {
	host, _, _ := strings.Cut(strings.TrimSpace(peer), " ")
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	addr, err := netip.ParseAddr(strings.Trim(host, "[]"))
	if err != nil {
		return source{name: strings.ToLower(host)}
	}
	if addr = addr.Unmap(); addr.Is6() {
		addr = netip.PrefixFrom(addr, ipv6SourceBits).Masked().Addr()
	}
	return source{addr: addr}
}
