package webtest

import (
	"context"
	"net"
	"time"
)

// Dialer returns a function that connects to the cluster's nodes from the given host.
func (c *Cluster) Dialer(host string) func(ctx context.Context, address string) (net.Conn, error) {
	return c.network.Machine(host).Dial
}

// Delay sets the one-way latency of the network.
func (c *Cluster) Delay(d time.Duration) { c.network.Delay(d) }

// Isolate cuts a node off from the other nodes, but not from clients, until heal is called.
func (c *Cluster) Isolate(n *Node) (heal func()) {
	for _, other := range c.Nodes {
		if other != n {
			c.network.Cut(n.ID, other.ID)
		}
	}
	return c.network.Heal
}
