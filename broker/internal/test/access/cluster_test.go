package access

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	latency  = 50 * time.Microsecond // one way, between any two hosts
	patience = time.Minute           // of virtual time
)

// testCluster is three nodes on an in-memory network.
type testCluster struct {
	statusLogin bool // for nodes that start later
	t           *testing.T
	network     *clustertest.Network
	gossip      *clustertest.Directory
	nodes       [3]*node
	leader      *node
	admin       *nativeClient // the default user's connection to the leader
}

type node struct {
	*server.Server
	name, dir string
	disk      *vfs.Mem
	stable    *stablestore.Store
	slowDisk  atomic.Bool // each fsync takes 20 ms
	stop      func()
}

// onCluster runs a parallel test in virtual time, on a new cluster that holds the fixture.
func onCluster(t *testing.T, test func(t *testing.T, c *testCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, network: clustertest.NewNetwork(), gossip: clustertest.NewDirectory()}
		c.network.Delay(latency)
		for i := range c.nodes {
			c.nodes[i] = &node{name: fmt.Sprintf("n%d", i+1), dir: t.TempDir(), disk: vfs.NewMem(),
				stable: stablestore.NewMem()}
			c.start(c.nodes[i])
		}
		c.awaitLeader()
		c.await("feature level 2", func() bool { return c.leader.Machine().FeatureLevel() >= 2 })
		c.admin = c.openNative(defaultUser, "/")
		c.createFixture()
		test(t, c)
	})
}

func (c *testCluster) start(n *node) {
	n.stable = n.stable.Reopen()
	files := vfs.Hook(n.disk, func(op vfs.Op, _ string, size int, call func(int) error) error {
		if op == vfs.OpSync && n.slowDisk.Load() {
			time.Sleep(20 * time.Millisecond)
		}
		return call(size)
	})
	s, err := server.New(server.Config{
		NativeAddr: n.name + ":5670", AMQPAddr: n.name + ":5672",
		Broker: broker.Config{DefaultUser: defaultUser, DefaultPassword: password, Anonymous: "any",
			StatusLogin: c.statusLogin},
		Cluster: cluster.Config{NodeID: n.name, DataDir: n.dir, Files: files, Stable: n.stable, SegmentBytes: 4 << 20,
			RaftAddr: n.name + ":5680", GossipAddr: n.name + ":5690", BootstrapExpect: len(c.nodes),
			Network: c.network.Machine(n.name), Discovery: c.gossip.Join},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { _ = s.Run(ctx) })
	n.Server, n.stop = s, func() { cancel(); work.Wait() }
	c.t.Cleanup(n.stop)
}

func (c *testCluster) await(what string, done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// awaitLeader waits until a node serves and all nodes know it.
func (c *testCluster) awaitLeader() {
	c.t.Helper()
	c.await("a leader", func() bool {
		c.leader = nil
		for _, n := range c.nodes {
			if n.Broker().Where().Serving {
				c.leader = n
			}
		}
		for _, n := range c.nodes {
			if c.leader == nil || n.Broker().Where().NodeID != c.leader.name {
				return false
			}
		}
		return true
	})
}

func (c *testCluster) follower() *node {
	if c.nodes[0] == c.leader {
		return c.nodes[1]
	}
	return c.nodes[0]
}

// changeLeader transfers the leadership, which ends all connections.
func (c *testCluster) changeLeader() {
	old := c.leader
	if err := old.Node().TransferLeadership(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.await("another leader", func() bool { c.awaitLeader(); return c.leader != old })
	c.admin = c.openNative(defaultUser, home)
}

// restart stops all nodes and starts them again from their disks.
func (c *testCluster) restart() {
	for _, n := range c.nodes {
		n.stop()
	}
	for _, n := range c.nodes {
		c.start(n)
	}
	c.awaitLeader()
	c.admin = c.openNative(defaultUser, home)
}

// settle lets commands that no client waits for, such as dropping an upload, be applied.
func (c *testCluster) settle() { c.advance(40) }

// advance lets the time of some network hops pass.
func (c *testCluster) advance(hops int) { time.Sleep(time.Duration(hops) * latency) }

// dial connects from a host that is not a node, so the peer is not a loopback address.
func (c *testCluster) dial(address string) net.Conn {
	c.t.Helper()
	conn, err := c.network.Machine("client").Dial(c.t.Context(), address)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// administer sends requests as the default user. All must succeed.
func (c *testCluster) administer(requests ...native.Frame) {
	c.t.Helper()
	c.admin.must(requests...)
}

// onEachRoute runs a test with the node that its AMQP clients connect to: the leader, then a
// follower.
func onEachRoute(t *testing.T, test func(t *testing.T, c *testCluster, via *node)) {
	t.Parallel()
	t.Run("leader", func(t *testing.T) {
		onCluster(t, func(t *testing.T, c *testCluster) { test(t, c, c.leader) })
	})
	t.Run("follower", func(t *testing.T) {
		onCluster(t, func(t *testing.T, c *testCluster) { test(t, c, c.follower()) })
	})
}
