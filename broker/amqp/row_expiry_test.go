package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func expiring(t *testing.T, name string, ms int32, more amqp091.Map) *amqp091.QueueDeclare {
	arguments := amqp091.Map{"x-expires": ms}
	for k, v := range more {
		arguments[k] = v
	}
	return &amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: table(t, arguments)}
}

func TestRow203QueueExpires(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		consumed, got, left, quorum := name(t, "consumed"), name(t, "got"), name(t, "left"), name(t, "quorum")
		ch.Declare(expiring(t, consumed, 1500, nil))
		other := c.Channel(2)
		other.Consume(consumed, "")
		ch.Declare(expiring(t, got, 4000, nil))
		ch.Declare(expiring(t, left, 4001, nil))
		ch.Declare(expiring(t, quorum, 100, amqp091.Map{"x-queue-type": "quorum"}))
		ch.Bind(left, "amq.direct", left, nil)
		ch.Put("", left, "lost")
		for range 6 {
			ch.Nothing(time.Second)
			if ch.Get(got, true) != nil {
				t.Fatal("a message from nowhere")
			}
		}
		if ch.Exists(quorum) || ch.Exists(left) { // asked only once: a passive declare is a use
			t.Fatal("an unused queue did not expire")
		}
		ch.Put("amq.direct", left, "nobody's")
		if !ch.Exists(consumed) || !ch.Exists(got) {
			t.Fatal("a queue in use expired")
		}
		other.Leave()
		ch.Nothing(3 * time.Second)
		if ch.Exists(consumed) {
			t.Fatal("the queue did not expire after its consumer left")
		}
		ch.Put("", got, "there")
		if d := ch.MustGet(got); d.Text() != "there" {
			t.Fatalf("got %q", d.Text())
		}
		ch.Call(&amqp091.QueueDelete{Queue: got})
	})
}
