package amqp_test

import (
	"flag"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

var realTime = flag.Bool("real", false, "run the tests of withNode in real time, with one shared node on real sockets and a real disk")

// ownNodes maps each test that withNode runs in virtual time to a func() *node, which starts the
// test's node at its first call.
var ownNodes sync.Map

// withNode runs a test in parallel. Its calls of dial, connect and nodeOf reach a node of its own in
// virtual time or, with -real, the shared node.
func withNode(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	if *realTime || *against != "" {
		test(t)
		return
	}
	synctest.Test(t, func(t *testing.T) {
		ownNodes.Store(t, sync.OnceValue(func() *node { return start(t, server.Config{}) }))
		t.Cleanup(func() { ownNodes.Delete(t) })
		test(t)
	})
}

// withChannel is like withNode but passes the test a connection with channel 1 open.
func withChannel(t *testing.T, test func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel)) {
	t.Helper()
	withNode(t, func(t *testing.T) {
		c := dial(t)
		test(t, c, c.Channel(1))
	})
}

// eachWithNode runs f with withNode, as a subtest for each entry of parts.
func eachWithNode[V any](t *testing.T, parts map[string]V, f func(t *testing.T, v V)) {
	for name, v := range parts {
		t.Run(name, func(t *testing.T) { withNode(t, func(t *testing.T) { f(t, v) }) })
	}
}

// nodeOf returns the node under test. Outside withNode, that is the shared node.
func nodeOf(t testing.TB) *node {
	t.Helper()
	if own, ok := ownNodes.Load(t); ok {
		return own.(func() *node)()
	}
	return shared(t)
}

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
		n := startVirtual(t, server.Config{Broker: broker.Config{Watermarks: watermarks}})
		test(t, func() *amqptest.Conn { return n.connect(t) })
	})
}

// startVirtual starts a node with config.Broker and config.AMQP on an in-memory network and disk.
func startVirtual(t testing.TB, config server.Config) *node {
	t.Helper()
	common := func(c *server.Config) { c.AMQP, c.CloseWithin = config.AMQP, config.CloseWithin }
	c := nodetest.Start(t, 1, common, func(c *server.Config) {
		c.Broker = config.Broker
		if *via == "direct" {
			relayed(c)
		}
	})
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	n := &node{Process: c.Leader().Process, virtual: c}
	if *via == "follower" {
		n.follower = c.Add(common).Process
		c.Await("the follower to join", n.joined)
	}
	return n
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
