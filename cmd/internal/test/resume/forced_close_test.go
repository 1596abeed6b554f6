package resume

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Closing a connection deletes its exclusive queues. If the client heard of that first, its library
// would forget the consumers, and not restore them when it reconnects.
func TestForcedCloseCancelsNoConsumer(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		ch.Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
		ch.Consume("mine", "consumer")
		rows, err := c.leader().Broker().Connections()
		c.check(err)
		c.check(c.leader().Broker().CloseSession(rows[0].Name, "closed for a test"))
		ch.Conn.Expect(0, amqp091.ConnectionCloseID)
		if e := ch.Conn.NextWithin(1, 0); e != nil {
			t.Errorf("got %s before connection.close", amqptest.Describe(e.Method))
		}
	})
}
