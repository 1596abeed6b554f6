package server_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// inVirtualTime runs a parallel test in a synctest bubble. CPU load then causes no missed
// heartbeats or disk timeouts, so the leader changes only when the test forces it.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// member is a running node.
type member struct {
	*server.Server
	client *clustertest.Machine // the host that clients dial from
	stop   func()               // stops the node gracefully and waits for it
}

// startNodes starts a cluster on an in-memory network. files returns each node's file system, and
// changes edit each node's configuration.
func startNodes(t *testing.T, size int, files func(dir string) vfs.FS, changes ...func(*server.Config)) (nodes []*member) {
	t.Helper()
	network, gossip := clustertest.NewNetwork(), clustertest.NewDirectory()
	network.Delay(time.Millisecond) // lets virtual time advance during retry loops
	for i := range size {
		name, dir := fmt.Sprintf("n%d", i+1), t.TempDir()
		config := server.Config{NativeAddr: name + ":5670", AMQPAddr: name + ":5672", HTTPAddr: name + ":15672", MinDiskFree: diskFree,
			Broker: broker.Config{LoopbackUsers: []string{}}, Cluster: cluster.Config{NodeID: name, DataDir: dir, RaftAddr: name + ":5680", GossipAddr: name + ":5690",
				BootstrapExpect: size, Network: network.Machine(name), Discovery: gossip.Join, Files: files(dir), SegmentBytes: 1 << 20, SnapshotBytes: 1 << 20}}
		for _, change := range changes {
			change(&config)
		}
		s, err := server.New(config)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		var work sync.WaitGroup
		work.Go(func() { _ = s.Run(ctx) })
		m := &member{s, network.Machine("client"), func() { cancel(); work.Wait() }}
		t.Cleanup(m.stop)
		nodes = append(nodes, m)
	}
	return nodes
}

// connect opens a network connection to the node's AMQP port, without a handshake.
func (m *member) connect(t *testing.T) net.Conn {
	t.Helper()
	c, err := m.client.Dial(t.Context(), m.AMQPAddr())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (m *member) dial(t *testing.T) *amqptest.Conn {
	t.Helper()
	c := amqptest.On(t, m.connect(t))
	c.Open(amqptest.Options{})
	return c
}
