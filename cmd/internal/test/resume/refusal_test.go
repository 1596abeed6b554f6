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
