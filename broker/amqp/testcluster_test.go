package amqp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

// testCluster is a cluster in virtual time that AMQP clients connect to.
type testCluster struct {
	*nodetest.Cluster
	t *testing.T
}

var clusterSlots = make(chan struct{}, 2) // limits how many test clusters run concurrently

// withCluster runs a test with three nodes in virtual time. No heartbeat is missed however loaded
// the machine is, so the leader changes only when the test causes it.
func withCluster(t *testing.T, config func(*server.Config), test func(t *testing.T, c *testCluster)) {
	t.Helper()
	t.Parallel()
	clusterSlots <- struct{}{}
	defer func() { <-clusterSlots }()
	synctest.Test(t, func(t *testing.T) { test(t, startCluster(t, 3, config)) })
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

func startCluster(t *testing.T, size int, config func(*server.Config)) *testCluster {
	t.Helper()
	c := nodetest.Start(t, size, func(c *server.Config) { c.CloseWithin = time.Second }, config)
	c.AwaitFeatureLevel() // it decides how connections are served
	return &testCluster{c, t}
}

// dial opens an AMQP connection to a node and opens channel 1. Like a real client, it retries
// during a leader change.
func (c *testCluster) dial(m *nodetest.Node) (*amqptest.Conn, *amqptest.Channel) {
	c.t.Helper()
	for until := time.Now().Add(amqptest.Patience); time.Now().Before(until); <-time.After(10 * time.Millisecond) {
		conn := amqptest.On(c.t, c.Dial(m.AMQPAddr()))
		if conn.TryOpen(amqptest.Options{}) {
			return conn, conn.Channel(1)
		}
		conn.Cut()
	}
	c.t.Fatal("timed out opening a connection")
	return nil, nil
}
