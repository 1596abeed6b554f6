package cli

import (
	"context"
	"net"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// ownNodeHTTP returns the HTTP address to which a command that acts as guest must send its requests:
// that of a reachable member on this host, which forwards them. It returns "" if the command has
// another login, or if all such members or none are on this host.
func (c *credentials) ownNodeHTTP(ctx context.Context, status native.ClusterStatus) (address string) {
	if !c.anonymous() && (c.user != builtInLogin || c.password != builtInLogin) {
		return ""
	}
	elsewhere := false
	for _, m := range status.Members {
		switch {
		case m.State == native.StateUnreachable || m.HTTP == "":
		case !isThisHost(ctx, m.HTTP):
			elsewhere = true
		case address == "" || m.ID == status.Leader:
			address = m.HTTP
		}
	}
	if !elsewhere {
		return ""
	}
	return address
}

// isThisHost reports whether HOST:PORT names this host. After an error, it does not.
func isThisHost(ctx context.Context, address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		})
	})
}
