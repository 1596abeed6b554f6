package access

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/native"
)

const latency = 50 * time.Microsecond // one way, between any two hosts

// testCluster is three nodes in virtual time.
type testCluster struct {
	*nodetest.Cluster
	t        *testing.T
	leader   *nodetest.Node
	admin    *nativeClient                 // the default user's connection to the leader
	slowDisk atomic.Pointer[nodetest.Node] // the node whose fsyncs take 20 ms

	service *webtest.AuthService    // nil unless a web service decides
	served  atomic.Pointer[profile] // the rights that service gives the subject
}

// onCluster runs a parallel test in virtual time, on a new cluster that holds the fixture.
func onCluster(t *testing.T, test func(t *testing.T, c *testCluster), prepare ...func(*testCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t}
		for _, f := range prepare {
			f(c)
		}
		c.Cluster = nodetest.Start(t, 3, c.configure)
		c.Net.Delay(latency)
		c.AwaitFeatureLevel()
		c.leader = c.Leader()
		c.admin = c.openNative(defaultUser, "/")
		c.createFixture()
		test(t, c)
	})
}

func (c *testCluster) configure(config *server.Config) {
	id := config.Cluster.NodeID
	config.Broker = broker.Config{DefaultUser: defaultUser, DefaultPassword: password, Anonymous: "any"}
	if c.service != nil {
		c.service.Configure(config)
	}
	config.Cluster.Files = vfs.Hook(config.Cluster.Files, func(op vfs.Op, _ string, size int, call func(int) error) error {
		if slow := c.slowDisk.Load(); op == vfs.OpSync && slow != nil && slow.ID == id {
			time.Sleep(20 * time.Millisecond)
		}
		return call(size)
	})
}

func (c *testCluster) follower() *nodetest.Node { return c.Others(c.leader)[0] }

// changeLeader transfers the leadership, which ends all connections.
func (c *testCluster) changeLeader() {
	old := c.leader
	if err := old.Node().TransferLeadership(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	c.Await("another leader", func() bool { c.leader = c.Leader(); return c.leader != old })
	c.admin = c.openNative(defaultUser, home)
}

// restart stops all nodes and starts them again from their disks.
func (c *testCluster) restart() {
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		n.Restart()
	}
	c.leader = c.Leader()
	c.admin = c.openNative(defaultUser, home)
}

// settle lets commands that no client waits for, such as dropping an upload, be applied.
func (c *testCluster) settle() { c.advance(40) }

// advance lets the time of some network hops pass.
func (c *testCluster) advance(hops int) { time.Sleep(time.Duration(hops) * latency) }

// administer sends requests as the default user. All must succeed.
func (c *testCluster) administer(requests ...native.Frame) {
	c.t.Helper()
	c.admin.must(requests...)
}

// onEachRoute runs a test with the node that its AMQP clients connect to: the leader, then a
// follower.
func onEachRoute(t *testing.T, test func(t *testing.T, c *testCluster, via *nodetest.Node)) {
	t.Parallel()
	t.Run("leader", func(t *testing.T) {
		onCluster(t, func(t *testing.T, c *testCluster) { test(t, c, c.leader) })
	})
	t.Run("follower", func(t *testing.T) {
		onCluster(t, func(t *testing.T, c *testCluster) { test(t, c, c.follower()) })
	})
}
