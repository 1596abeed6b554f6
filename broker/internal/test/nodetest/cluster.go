package nodetest

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Latency is the initial one-way latency of the network. Virtual time advances only while all
// goroutines are blocked, so without latency a retry loop would stop the clock.
const Latency = time.Millisecond

// Cluster is the nodes n1, n2, … on an in-memory network. It stops when the test ends.
type Cluster struct {
	Nodes []*Node // including stopped ones
	Net   *clustertest.Network

	t      testing.TB
	gossip *clustertest.Directory
}

// Start starts a cluster without waiting for a leader. See [Cluster.Add] for configure.
func Start(t testing.TB, size int, configure ...func(*server.Config)) *Cluster {
	t.Helper()
	c := &Cluster{Net: clustertest.NewNetwork(), t: t, gossip: clustertest.NewDirectory()}
	c.Net.Delay(Latency)
	bootstrap := func(config *server.Config) { config.Cluster.BootstrapExpect = size }
	for range size {
		c.Add(append([]func(*server.Config){bootstrap}, configure...)...)
	}
	return c
}

// Add starts a node that joins the cluster. By default it has a native and an AMQP port, admits
// guest and anonymous clients from any host, and keeps its files in memory, with log segments of
// 1 MiB. Each function in configure that is not nil edits these settings once.
func (c *Cluster) Add(configure ...func(*server.Config)) *Node {
	c.t.Helper()
	id := fmt.Sprint("n", len(c.Nodes)+1)
	n := &Node{ID: id, t: c.t, network: c.Net, host: &host{Machine: c.Net.Machine(id)}}
	n.Config = server.Config{NativeAddr: id + ":5670", AMQPAddr: id + ":5672",
		Broker: broker.Config{LoopbackUsers: []string{}, Anonymous: "any", StatusOpen: true},
		Cluster: cluster.Config{NodeID: id, RaftAddr: id + ":5680", GossipAddr: id + ":5690",
			Network: n.host, Discovery: c.gossip.Join,
			DataDir: "data", Files: vfs.NewMem(), Stable: stablestore.NewMem(), SegmentBytes: 1 << 20}}
	for _, edit := range configure {
		if edit != nil {
			edit(&n.Config)
		}
	}
	n.start()
	c.Nodes = append(c.Nodes, n)
	c.t.Cleanup(func() { _ = c.Stop() }) // runs before the removal of directories that configure made
	return n
}

// WithHTTP gives a node an HTTP port.
func WithHTTP(c *server.Config) { c.HTTPAddr = c.Cluster.NodeID + ":15672" }

// WithMQTT gives a node an MQTT port.
func WithMQTT(c *server.Config) { c.MQTT.Addr = c.Cluster.NodeID + ":1883" }

// WithStream gives a node a port for the stream protocol.
func WithStream(c *server.Config) { c.Stream.Addr = c.Cluster.NodeID + ":5552" }

// WithSTOMP gives a node a STOMP port.
func WithSTOMP(c *server.Config) { c.STOMP.Addr = c.Cluster.NodeID + ":61613" }

// OnDisk keeps each node's data in a real directory below root, named after the node.
func OnDisk(root string) func(*server.Config) {
	return func(c *server.Config) {
		c.Cluster.DataDir = filepath.Join(root, c.Cluster.NodeID)
		c.Cluster.Files, c.Cluster.Stable = vfs.OS{}, nil
	}
}

// Stop heals the network, stops all nodes at the same time and returns their errors.
func (c *Cluster) Stop() error {
	c.Net.Heal()
	var processes []*Process
	for _, n := range c.Nodes {
		processes = append(processes, n.Process)
	}
	return StopAll(processes...)
}

// Await ends the test unless done returns true within Timeout.
func (c *Cluster) Await(what string, done func() bool) {
	c.t.Helper()
	Await(c.t, what, done)
}

// Leader waits until a node serves clients and all running nodes know it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	return c.LeaderOf(c.Nodes...)
}

// LeaderOf is like Leader for some of the nodes, such as one side of a partition.
func (c *Cluster) LeaderOf(nodes ...*Node) (leader *Node) {
	c.t.Helper()
	c.Await("a leader", func() bool {
		i := slices.IndexFunc(nodes, (*Node).Serving)
		if i < 0 {
			return false
		}
		leader = nodes[i]
		return !slices.ContainsFunc(running(nodes), func(n *Node) bool { return n.Broker().Where().NodeID != leader.ID })
	})
	return leader
}

// Followers waits for a leader and returns the other running nodes.
func (c *Cluster) Followers() []*Node {
	c.t.Helper()
	_, followers := c.Roles()
	return followers
}

// Roles returns the results of Leader and Followers.
func (c *Cluster) Roles() (leader *Node, followers []*Node) {
	c.t.Helper()
	leader = c.Leader()
	return leader, running(c.Others(leader))
}

// Others returns all nodes except the given ones.
func (c *Cluster) Others(except ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return slices.Contains(except, n) })
}

func running(nodes []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !n.Running() })
}

// AwaitFeatureLevel waits until every running node has the highest feature level that all nodes allow.
func (c *Cluster) AwaitFeatureLevel() {
	c.t.Helper()
	level := fsm.MaxFeatureLevel()
	for _, n := range c.Nodes {
		if limit := n.Config.Cluster.MaxFeatureLevel; limit != nil {
			level = min(level, *limit)
		}
	}
	c.Await(fmt.Sprint("feature level ", level), func() bool {
		c.Leader()
		return !slices.ContainsFunc(running(c.Nodes), func(n *Node) bool { return n.Machine().FeatureLevel() < level })
	})
}

// AwaitConvergence waits until all running nodes have the same applied index and state hash.
func (c *Cluster) AwaitConvergence() {
	c.t.Helper()
	c.Await("the nodes' states to converge", func() bool {
		states := map[[2]uint64]bool{}
		for _, n := range running(c.Nodes) {
			index, hash := n.Machine().Hash()
			states[[2]uint64{index, hash}] = true
		}
		return len(states) == 1
	})
}

// Partition cuts nodes off from the other nodes, but not from clients. It returns Net.Heal, which
// ends all partitions.
func (c *Cluster) Partition(side ...*Node) (heal func()) {
	for _, other := range c.Others(side...) {
		for _, n := range side {
			c.Net.Cut(n.ID, other.ID)
		}
	}
	return c.Net.Heal
}

// Dialer returns a function that connects from the given host, as client.WithDialer needs.
func (c *Cluster) Dialer(host string) func(ctx context.Context, address string) (net.Conn, error) {
	return c.Net.Machine(host).Dial
}

// Dial connects from the host "client", which is not a loopback address. The connection closes when
// the test ends.
func (c *Cluster) Dial(address string) net.Conn {
	c.t.Helper()
	conn, err := c.Dialer("client")(context.Background(), address)
	if err != nil {
		c.t.Fatalf("connect to %s: %v", address, err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}
