package webtest

import (
	"context"
	"net"
)

// Dialer returns a function that connects to the cluster's nodes from the given host.
func (c *Cluster) Dialer(host string) func(ctx context.Context, address string) (net.Conn, error) {
	return c.network.Machine(host).Dial
}
