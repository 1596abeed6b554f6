package management_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestDrainOfAStream(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		c := o.amqp("/")
		read := func(channel uint16, tag string, arguments amqp091.Map) *amqptest.Channel {
			ch := c.Channel(channel)
			ch.Qos(1, false)
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: "s", ConsumerTag: tag, Arguments: amqptest.Table(t, arguments)})
			return ch
		}
		o.backlog(c.Channel(1), "s", 0, amqp091.Map{"x-queue-type": "stream", "x-max-length-bytes": 1000})
		o.drain("s", "empty")
		c.Fill("s", "a", "b", "c")
		o.drain("s", "draining")

		hung := read(2, "hung", amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "billing"})
		hung.Deliver()
		o.drain("s", "draining")
		advance(untilStuck)
		o.drain("s", "stalled prefetch_full cursor_behind", `@.stuck_consumers.0.consumer_tag="hung"`)
		working := read(3, "working", amqp091.Map{"x-stream-offset": "last"})
		working.Ack(working.Deliver().Tag, false)
		o.drain("s", "partly_stalled prefetch_full cursor_behind")
		working.Leave()
		hung.Leave()
		o.drain("s", "busy cursor_behind", `@.stuck=false @.messages=3 @.cursors=1 @.detail="billing"`)

		c.Fill("s", strings.Repeat("x", 1000))
		o.drain("s", "stalled cursor_overtaken", `@.stuck=true @.messages=3 @.cursors=1 @.detail="billing"`)
		resumed := read(4, "resumed", amqp091.Map{"x-stream-cursor": "billing"})
		resumed.Ack(resumed.Deliver().Tag, false)
		o.drain("s", "draining")
	})
}
