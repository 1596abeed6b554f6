package amqp_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/fsm"
)

// testCluster is three nodes on a simulated network that can be partitioned. Clients run on a
// separate machine that can reach every node.
type testCluster struct {
	t       *testing.T
	net     *clustertest.Network
	gossip  *clustertest.Directory
	members [3]*member
}

// member is one machine of a testCluster. Its data directory survives restarts.
type member struct {
	name     string
	dir      string
	process  *server.Server // nil while the node is down
	end      func()         // stops the process and waits for it
	network  *processNetwork
	config   func(*server.Config)
	maxLevel *uint16 // the limit that config puts on the feature level, if any
}

// processNetwork is one process's view of the network. Dials fail once it is disconnected.
type processNetwork struct {
	*clustertest.Machine
	disconnected atomic.Bool
}

func (p *processNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if p.disconnected.Load() {
		return nil, syscall.ENETDOWN
	}
	return p.Machine.Dial(ctx, address)
}

var clusterSlots = make(chan struct{}, 2) // limits how many test clusters run concurrently

// withCluster runs a test with three nodes in virtual time. No heartbeat is missed however loaded
// the machine is, so the leader changes only when the test causes it.
func withCluster(t *testing.T, config func(*server.Config), test func(t *testing.T, c *testCluster)) {
	t.Helper()
	t.Parallel()
	clusterSlots <- struct{}{}
	defer func() { <-clusterSlots }()
	synctest.Test(t, func(t *testing.T) { test(t, startCluster(t, config)) })
}

// relayed keeps a cluster at the last feature level at which followers relay their clients to the
// leader, and a leader change closes all connections.
func relayed(config *server.Config) {
	config.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelSessions - 1))
}

// withBothClusters runs a test once with resumable connections and once with relayed ones.
func withBothClusters(t *testing.T, test func(t *testing.T, c *testCluster)) {
	t.Helper()
	t.Parallel()
	t.Run("resumable", func(t *testing.T) { withCluster(t, nil, test) })
	t.Run("relayed", func(t *testing.T) { withCluster(t, relayed, test) })
}

func startCluster(t *testing.T, config func(*server.Config)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, net: clustertest.NewNetwork(), gossip: clustertest.NewDirectory()}
	c.net.Delay(networkDelay)
	t.Cleanup(func() {
		c.net.Heal()
		var ending sync.WaitGroup
		for _, m := range c.members {
			if m.process != nil {
				ending.Go(m.end)
			}
		}
		ending.Wait()
	})
	for i := range c.members {
		c.members[i] = &member{name: fmt.Sprintf("n%d", i+1), dir: t.TempDir(), config: config}
		c.start(c.members[i])
	}
	level := fsm.MaxFeatureLevel()
	if c.members[0].maxLevel != nil {
		level = *c.members[0].maxLevel
	}
	for c.leader().process.Machine().FeatureLevel() < level { // it decides how connections are served
		<-time.After(5 * time.Millisecond)
	}
	return c
}

func (c *testCluster) start(m *member) {
	c.t.Helper()
	m.network = &processNetwork{Machine: c.net.Machine(m.name)}
	config := server.Config{AMQPAddr: m.name + ":5672", CloseWithin: time.Second, Cluster: cluster.Config{NodeID: m.name, DataDir: m.dir,
		RaftAddr: m.name + ":5680", GossipAddr: m.name + ":5690", BootstrapExpect: 3, Network: m.network, Discovery: c.gossip.Join},
		Broker: broker.Config{LoopbackUsers: []string{}}}
	if m.config != nil {
		m.config(&config)
	}
	m.maxLevel = config.Cluster.MaxFeatureLevel
	s, err := server.New(config)
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { _ = s.Run(ctx); close(done) }()
	m.process, m.end = s, func() { cancel(); <-done }
}

// stop shuts a node down gracefully.
func (c *testCluster) stop(m *member) {
	m.end()
	m.process = nil
}

// kill simulates kill -9: the node's connections close and it sends nothing more.
func (c *testCluster) kill(m *member) {
	m.network.disconnected.Store(true)
	c.net.Kill(m.name)
	c.stop(m)
}

// isolate partitions a node from the other nodes, but not from clients.
func (c *testCluster) isolate(m *member) { c.net.Isolate(m.name, "n1", "n2", "n3") }

// leader waits until all running nodes agree on a leader that serves clients, and returns it.
func (c *testCluster) leader() *member {
	c.t.Helper()
	return c.leaderOf(c.members[:]...)
}

func (c *testCluster) leaderOf(members ...*member) *member {
	c.t.Helper()
	for until := time.Now().Add(amqptest.Patience); time.Now().Before(until); <-time.After(5 * time.Millisecond) {
		var leads *member
		for _, m := range members {
			if m.process != nil && m.process.Broker().Where().Serving {
				leads = m
			}
		}
		agreed := leads != nil
		for _, m := range members {
			agreed = agreed && (m.process == nil || m.process.Broker().Where().NodeID == leads.name)
		}
		if agreed {
			return leads
		}
	}
	c.t.Fatal("timed out waiting for a leader")
	return nil
}

// followers returns the running nodes other than the leader.
func (c *testCluster) followers() (list []*member) {
	c.t.Helper()
	leader := c.leader()
	for _, m := range c.members {
		if m != leader && m.process != nil {
			list = append(list, m)
		}
	}
	return list
}

// connect opens a TCP connection to a node.
func (c *testCluster) connect(m *member) net.Conn {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), amqptest.Patience)
	defer cancel()
	conn, err := c.net.Machine("client").Dial(ctx, m.name+":5672")
	if err != nil {
		c.t.Fatalf("connect to %s: %v", m.name, err)
	}
	return conn
}

// dial opens an AMQP connection to a node and opens channel 1. Like a real client, it retries
// during a leader change.
func (c *testCluster) dial(m *member) (*amqptest.Conn, *amqptest.Channel) {
	c.t.Helper()
	for until := time.Now().Add(amqptest.Patience); time.Now().Before(until); <-time.After(10 * time.Millisecond) {
		conn := amqptest.On(c.t, c.connect(m))
		if conn.TryOpen(amqptest.Options{}) {
			return conn, conn.Channel(1)
		}
		conn.Cut()
	}
	c.t.Fatal("timed out opening a connection")
	return nil, nil
}

// awaitConvergence waits until all running nodes have the same applied index and state hash.
func (c *testCluster) awaitConvergence() {
	c.t.Helper()
	for until := time.Now().Add(amqptest.Patience); time.Now().Before(until); <-time.After(10 * time.Millisecond) {
		states := map[string]bool{}
		for _, m := range c.members {
			if m.process != nil {
				index, hash := m.process.Machine().Hash()
				states[fmt.Sprint(index, hash)] = true
			}
		}
		if len(states) == 1 {
			return
		}
	}
	c.t.Fatal("the nodes' states did not converge")
}
