package amqp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// networkDelay is the latency of each write in virtual time. Virtual time advances only while all
// goroutines are blocked, so this delay lets it advance while a test polls.
const networkDelay = time.Millisecond

// inVirtualTime runs a timing test in parallel against a dedicated node in a synctest bubble, so
// that machine load cannot affect the measured durations.
func inVirtualTime(t *testing.T, test func(t *testing.T, connect func() *amqptest.Conn)) {
	t.Helper()
	t.Parallel()
	if *against != "" {
		test(t, func() *amqptest.Conn { return amqptest.Connect(t, *against) })
		return
	}
	inVirtualTimeWith(t, broker.Watermarks{}, test)
}

// inVirtualTimeWith runs a test in virtual time against a node with the given watermarks.
func inVirtualTimeWith(t *testing.T, watermarks broker.Watermarks, test func(t *testing.T, connect func() *amqptest.Conn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := clustertest.NewNetwork()
		network.Delay(networkDelay)
		config := server.Config{Cluster: cluster.Config{DataDir: "data", Files: vfs.NewMem(), Stable: stablestore.NewMem(),
			SegmentBytes: 1 << 20, Discovery: clustertest.NewDirectory().Join},
			Broker: broker.Config{LoopbackUsers: []string{}, Watermarks: watermarks}}
		n, err := launchVia(*via, config, func(c *server.Config, name string) {
			c.AMQPAddr, c.Cluster.RaftAddr, c.Cluster.GossipAddr = name+":5672", name+":5680", name+":5690"
			c.Cluster.Network = network.Machine(name)
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.stop(); err != nil {
				t.Error(err)
			}
		})
		test(t, func() *amqptest.Conn {
			conn, err := network.Machine("localhost").Dial(t.Context(), n.AMQPAddr())
			if err != nil {
				t.Fatal(err)
			}
			return amqptest.On(t, conn)
		})
	})
}

// beginInVirtualTime is like inVirtualTime but passes the test a connection with channel 1 open.
func beginInVirtualTime(t *testing.T, test func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel)) {
	t.Helper()
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{})
		test(t, c, c.Channel(1))
	})
}

// advance lets virtual time pass. It must be called inside a synctest bubble.
func advance(d time.Duration) { time.Sleep(d) }
