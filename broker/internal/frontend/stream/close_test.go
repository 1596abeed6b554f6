package stream_test

import (
	"context"
	"io"
	"testing"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// RabbitMQ's client for Java never reconnects after a Close, and the one for JavaScript crashes.
func TestNodeEndsAConnectionWithoutAClose(t *testing.T) {
	for name, event := range map[string]struct {
		reason string
		end    func(*cluster, *client)
	}{
		"restart": {"shutdown", func(_ *cluster, a *client) { a.node.Stop(); a.node.Restart() }},
		"drain":   {"shutdown", func(c *cluster, a *client) { c.ok(a.node.Drain(context.Background())) }},
		"operator": {"for a test", func(c *cluster, _ *client) {
			rows, err := c.Leader().Broker().Connections()
			c.ok(err)
			c.ok(c.Leader().Broker().CloseSession(rows[0].Name, "for a test"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster, a *client) {
				c.ok(a.Subscribe(0, "s", first, 1))
				for offset := range uint64(100) {
					a.StoreOffset("n", "s", offset)
				}
				event.end(c, a)
				a.expectEnd(event.reason)
				equal(c, c.connect(c.Leader()).query(frame.QueryOffset, "n"), 99)
			})
		})
	}
}

func TestNodeWithoutALeaderEndsAConnectionWithoutAClose(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		defer c.Partition(a.node)()
		equal(c, a.Err(), io.EOF)
		a.expectEnd("no contact with a leader")
	})
}

// RabbitMQ's client for Go waits for the mechanisms without a timeout, and does not watch its socket.
func TestDrainedNodeAnswersAHandshakeInProgress(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		b := c.dial(a.node)
		_, err := b.Call(frame.PeerProperties, func(f frame.Builder) frame.Builder { return f.Count(0) })
		c.ok(err)
		drained := make(chan error)
		go func() { drained <- a.node.Drain(context.Background()) }()
		equal(c, a.Err(), io.EOF)
		_, err = b.Call(frame.SaslHandshake, func(f frame.Builder) frame.Builder { return f })
		c.ok(err)
		c.refused(b.Authenticate(webtest.Root, webtest.Password), frame.InternalError)
		c.ok(<-drained)
	})
}
