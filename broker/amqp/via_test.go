package amqp_test

import (
	"errors"
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// By default, clients connect to a single node and use its holder.
var via = flag.String("via", "", `connect through a "follower", or use the "direct" path of a cluster that is not fully upgraded`)

// stableTiming keeps the first leader of a cluster in place on a busy machine.
var stableTiming = cluster.Timing{Heartbeat: 30 * time.Second, Election: 30 * time.Second, Lease: 25 * time.Second}

// node is a running leader and, with -via follower, its follower.
type node struct {
	*nodetest.Process
	follower *nodetest.Process // nil for a single node
	dir      string
	virtual  *nodetest.Cluster // nil on real sockets
}

// launch starts the node n1 on loopback ports and waits until it serves. way is a value of -via.
func launch(way string, config server.Config) (n *node, err error) {
	const free = "127.0.0.1:0"
	config.AMQPAddr, config.Cluster.RaftAddr, config.Cluster.GossipAddr = free, free, free
	config.Cluster.NodeID, config.Cluster.BootstrapExpect = "n1", 1
	switch way {
	case "direct":
		relayed(&config)
	case "follower":
		config.Cluster.Timing, config.Cluster.Discovery = stableTiming, clustertest.NewDirectory().Join
	}
	n = &node{dir: config.Cluster.DataDir}
	if n.Process, err = nodetest.Launch(config); err != nil {
		return nil, err
	}
	ready := nodetest.Poll(n.Serving)
	if ready && way == "follower" {
		n.follower, err = nodetest.Launch(followerOf(config))
		ready = err == nil && nodetest.Poll(n.joined)
	}
	if !ready {
		return nil, errors.Join(errors.New("the nodes did not become ready"), err, n.stop())
	}
	return n, nil
}

// followerOf returns the configuration of a follower that has no alarm of its own.
func followerOf(c server.Config) server.Config {
	c.Cluster.NodeID, c.Cluster.BootstrapExpect = "n2", 0
	c.Cluster.DataDir = filepath.Join(c.Cluster.DataDir, "follower")
	if c.Cluster.Files != nil {
		c.Cluster.Files, c.Cluster.Stable = vfs.NewMem(), stablestore.NewMem()
	}
	c.Broker.Watermarks = broker.Watermarks{}
	return c
}

// joined reports whether the follower is a voter and has caught up.
func (n *node) joined() bool { return len(n.Node().Voters()) == 2 && n.follower.Node().CaughtUp() }

// entry returns the node that AMQP clients connect to.
func (n *node) entry() *nodetest.Process {
	if n.follower != nil {
		return n.follower
	}
	return n.Process
}

// AMQPAddr returns the address that clients connect to.
func (n *node) AMQPAddr() string { return n.entry().AMQPAddr() }

// connect connects from a loopback address, without starting the handshake.
func (n *node) connect(t testing.TB) *amqptest.Conn {
	t.Helper()
	if n.virtual == nil {
		return amqptest.Connect(t, n.AMQPAddr())
	}
	conn, err := n.virtual.Dialer("127.0.0.1")(t.Context(), n.AMQPAddr())
	noError(t, err)
	return amqptest.On(t, conn)
}

// open connects and completes the handshake.
func (n *node) open(t testing.TB, options amqptest.Options) *amqptest.Conn {
	t.Helper()
	c := n.connect(t)
	c.Open(options)
	return c
}

// stop stops the nodes and returns their errors. It may be called repeatedly.
func (n *node) stop() error {
	if n.follower == nil {
		return nodetest.StopAll(n.Process)
	}
	return nodetest.StopAll(n.Process, n.follower)
}
