package amqp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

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
		c := nodetest.Start(t, 1, func(c *server.Config) {
			c.Broker.Watermarks = watermarks
			if *via == "direct" {
				relayed(c)
			}
		})
		t.Cleanup(func() {
			if err := c.Stop(); err != nil {
				t.Error(err)
			}
		})
		n := &node{Process: c.Leader().Process}
		if *via == "follower" {
			n.follower = c.Add().Process
			c.Await("the follower to join", n.joined)
		}
		test(t, func() *amqptest.Conn {
			conn, err := c.Dialer("localhost")(t.Context(), n.AMQPAddr())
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
