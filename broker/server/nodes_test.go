package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

// inVirtualTime runs a parallel test in a synctest bubble. CPU load then causes no missed
// heartbeats or disk timeouts, so the leader changes only when the test forces it.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// testCluster is a cluster in virtual time whose nodes have all ports and a disk alarm.
type testCluster struct {
	*nodetest.Cluster
	t *testing.T
}

func startNodes(t *testing.T, size int, changes ...func(*server.Config)) testCluster {
	t.Helper()
	defaults := func(c *server.Config) { c.MinDiskFree, c.Cluster.SnapshotBytes = diskFree, 1<<20 }
	return testCluster{nodetest.Start(t, size, append(changes, nodetest.WithHTTP, defaults)...), t}
}

// dial opens an AMQP connection to a node.
func (c testCluster) dial(n *nodetest.Node) *amqptest.Conn {
	c.t.Helper()
	conn := amqptest.On(c.t, c.Dial(n.AMQPAddr()))
	conn.Open(amqptest.Options{})
	return conn
}
