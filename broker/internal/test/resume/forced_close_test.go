package resume

import (
	"testing"
	"time"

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

// A session that has ended has no deliveries. Requests that were waiting must not be refused for
// that, because libraries do not recover a channel that an exception has closed.
func TestForcedCloseRefusesNoWaitingRequest(t *testing.T) {
	const connections = 200 // the requests race with connection.close
	for name, request := range map[string]struct{ prepare, send func(*amqptest.Channel) }{
		"nack": {
			func(*amqptest.Channel) {},
			func(ch *amqptest.Channel) { ch.Nack(1, false, true) }},
		"transactional ack": {
			func(ch *amqptest.Channel) { ch.Call(&amqp091.TxSelect{}) },
			func(ch *amqptest.Channel) { ch.Ack(1, false) }},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				queueOf(c.connectTo(newLeader), "q", connections, nil)
				var all, publishers []*amqptest.Channel
				for range connections {
					ch := c.connectTo(third)
					ch.MustGet("q")
					request.prepare(ch)
					all, publishers = append(all, ch), append(publishers, ch.Conn.Channel(2))
				}
				c.isolate(third)
				for i, ch := range all {
					// The node reads no further frame until the leader has checked this exchange.
					publishers[i].Put("amq.direct", "", "m")
					request.send(ch)
				}
				c.transferTo(newLeader)
				c.awaitServing()
				c.Net.Heal()
				for _, ch := range all {
					ch.Conn.Expect(0, amqp091.ConnectionCloseID)
					if e := ch.Conn.Waiting(ch.Number); e != nil {
						t.Fatalf("got %s before connection.close", amqptest.Describe(e.Method))
					}
				}
			})
		})
	}
}

// The publish waits for the leader to check its exchange, and never reaches the session's log.
func TestForcedCloseWithholdsCloseOk(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectTo(third)
		ch.Fill(ch.Queue("q"), "m")
		ch.MustGet("q")
		c.isolate(third)
		frames := ch.Message(nil, &amqp091.BasicPublish{Exchange: []byte("amq.direct")},
			amqptest.Properties(t, amqp091.Properties{}), []byte("lost"))
		ch.Raw((&amqp091.ConnectionClose{ReplyCode: 200}).AppendFrame(frames, 0))
		c.transferTo(newLeader)
		c.awaitServing()
		c.Net.Heal()
		ch.Conn.Expect(0, amqp091.ConnectionCloseID)
	})
}

// The shutdown interrupts the check of the publish's exchange, and the session then closes normally.
func TestShutdownWithholdsCloseOk(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectTo(third)
		c.cut(oldLeader, third)
		frames := ch.Message(nil, &amqp091.BasicPublish{Exchange: []byte("amq.direct")},
			amqptest.Properties(t, amqp091.Properties{}), []byte("lost"))
		ch.Raw((&amqp091.ConnectionClose{ReplyCode: 200}).AppendFrame(frames, 0))
		c.pass(inFlight)
		time.AfterFunc(inFlight, c.Net.Heal)
		c.check(c.Stop(c.nodes[third]))
		ch.Conn.Expect(0, amqp091.ConnectionCloseID)
	})
}
