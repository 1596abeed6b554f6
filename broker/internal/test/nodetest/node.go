package nodetest

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
)

// Node is a member of a Cluster. Its disk and addresses survive restarts.
type Node struct {
	*Process // the current or last run

	ID     string        // also the name of its host
	Config server.Config // a change takes effect at the next Restart

	t       testing.TB
	network *clustertest.Network
	host    *host
}

// Restart stops the node if it runs, and starts it on the same data.
func (n *Node) Restart() {
	n.t.Helper()
	n.Stop()
	n.host.killed.Store(false)
	if stable, ok := n.Config.Cluster.Stable.(*stablestore.Store); ok {
		n.Config.Cluster.Stable = stable.Reopen()
	}
	n.start()
}

func (n *Node) start() {
	n.t.Helper()
	p, err := Launch(n.Config)
	if err != nil {
		n.t.Fatalf("start %s: %v", n.ID, err)
	}
	n.Process = p
}

// Kill looks like kill -9 to peers and clients: the node's connections are reset, and it sends
// nothing more. Its files are closed normally.
func (n *Node) Kill() {
	n.host.killed.Store(true)
	n.network.Kill(n.ID)
	n.Stop()
}

// host is a node's access to the network. Its dials fail from Kill until Restart.
type host struct {
	*clustertest.Machine
	killed atomic.Bool
}

func (h *host) Dial(ctx context.Context, address string) (net.Conn, error) {
	if h.killed.Load() {
		return nil, syscall.ENETDOWN
	}
	return h.Machine.Dial(ctx, address)
}
