package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// A client that forwards a message must not lose it: when the publish is refused, the acknowledgement
// behind it has no effect. The holder has not heard yet that the permission is gone.
func TestAcknowledgementAfterRefusedPublishIsDropped(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.addAlice()
		ch := c.connectAlice()
		ch.Fill(ch.Queue("source"), "message")
		d := ch.MustGet("source")
		c.cut(oldLeader, c.holder)
		c.permitAlice("^$")
		ch.Put("", "target", "forwarded")
		ch.Ack(d.Tag, false)
		c.pass(50 * time.Millisecond)
		c.Net.Heal()
		ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, "")
		ch.Reopen()
		expectContents(ch, "source", "message")
	})
}

// The leader drops what follows a refused publish, so close-ok alone would mislead the client.
func TestRefusalFailsTheConnectionClose(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(oldLeader)
		ch.Put(ch.Exchange("x", "fanout"), "", "cached")
		ch.Fill(ch.Queue("source"), "message")
		d := ch.MustGet("source")
		c.cut(oldLeader, c.holder)
		other.Call(&amqp091.ExchangeDelete{Exchange: "x"})
		ch.Put("x", "", "forwarded")
		ch.Put("", "source", "dropped by the leader")
		ch.Ack(d.Tag, false)
		ch.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		c.pass(inFlight)
		c.Net.Heal()
		ch.ReceiveClose(amqp091.NotFound, amqp091.BasicPublishID, "")
		ch.Conn.ReceiveClose(amqp091.NotFound, amqp091.BasicPublishID, "")
		if n := c.Server(c.nodes[c.holder]).Broker().Stats().PublishesDropped; n != 1 {
			t.Errorf("%d publishes count as dropped, want 1", n)
		}
		expectContents(other, "source", "message")
	})
}

// A refused publish closes its channel, so the requests that follow it must have no effect.
func TestRequestAfterRefusedPublishIsDropped(t *testing.T) {
	for name, request := range map[string]amqp091.Method{
		"purge":  &amqp091.QueuePurge{Queue: "q"},
		"delete": &amqp091.QueueDelete{Queue: "q"},
		"unbind": &amqp091.QueueUnbind{Queue: "q", Exchange: "amq.fanout"},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch, other := c.connect(), c.connectTo(oldLeader)
				ch.Fill(ch.Queue("q"), "first")
				ch.Bind("q", "amq.fanout", "", nil)
				ch.Put(ch.Exchange("x", "fanout"), "", "cached")
				ch.Look("q")
				c.cut(oldLeader, c.holder)
				other.Call(&amqp091.ExchangeDelete{Exchange: "x"})
				ch.Put("x", "", "refused")
				ch.Send(request)
				c.pass(inFlight)
				c.Net.Heal()
				ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "")
				ch.Reopen()
				ch.Put("amq.fanout", "", "second")
				expectContents(ch, "q", "first", "second")
			})
		})
	}
}
