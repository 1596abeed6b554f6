package resume

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// aWhile is how long a test waits to show that nothing more is delivered.
const aWhile = 300 * time.Millisecond

// numbered returns the bodies from through to, as decimal numbers.
func numbered(from, to int) (bodies []string) {
	for i := from; i <= to; i++ {
		bodies = append(bodies, strconv.Itoa(i))
	}
	return bodies
}

// queueOf declares a durable queue and fills it with the bodies 1 through n.
func queueOf(ch *amqptest.Channel, name string, n int, arguments amqp091.Map) {
	ch.T.Helper()
	ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(ch.T, arguments)})
	if n > 0 {
		ch.Fill(name, numbered(1, n)...)
	}
}

// subscribe starts a consumer with a prefetch count, and waits for the given deliveries. The
// consumer's tag is the queue's name.
func subscribe(ch *amqptest.Channel, queue string, prefetch uint16, bodies ...string) {
	ch.T.Helper()
	ch.Qos(prefetch, false)
	ch.Consume(queue, queue)
	ch.ExpectBodies(bodies...)
}

// expectOnly waits for the given deliveries, and checks that no other event follows.
func expectOnly(ch *amqptest.Channel, bodies ...string) []*amqptest.Delivery {
	ch.T.Helper()
	all := ch.ExpectBodies(bodies...)
	ch.Nothing(aWhile)
	return all
}

// expectInAnyOrder is like expectOnly for any events whose bodies are given in ascending order. It
// returns the events in that order.
func expectInAnyOrder(ch *amqptest.Channel, bodies ...string) []*amqptest.Event {
	ch.T.Helper()
	var events []*amqptest.Event
	for range bodies {
		events = append(events, ch.Next())
	}
	slices.SortFunc(events, func(a, b *amqptest.Event) int { return bytes.Compare(a.Body, b.Body) })
	for i, e := range events {
		if string(e.Body) != bodies[i] {
			ch.T.Fatalf("got %s with the body %q, want the bodies %q", amqptest.Describe(e.Method), e.Body, bodies)
		}
	}
	ch.Nothing(aWhile)
	return events
}

// expectStored waits until a queue has n messages, including unacknowledged ones.
func (c *testCluster) expectStored(queue string, n uint64) {
	c.t.Helper()
	c.await(strconv.FormatUint(n, 10)+" messages in queue "+queue, func() bool {
		q, ok := c.leader().Machine().Queue(1, queue)
		return ok && q.Messages == n
	})
}
