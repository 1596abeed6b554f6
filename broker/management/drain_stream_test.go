package management_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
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

func TestBacklogLeavesOutStreams(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 3, nil)
		o.backlog(ch, "s", 5, amqp091.Map{"x-queue-type": "stream"})
		ch.MustGet("q")
		ch.Qos(1, false)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "s", Arguments: amqptest.Table(t, amqp091.Map{"x-stream-offset": "first"})})
		ch.Deliver()
		advance(2 * traffic.Interval)
		const overview = "overview?lengths_age=5&lengths_incr=5"
		const want = "queue_totals.messages_ready=7 queue_totals.messages_backlog=2 " +
			"queue_totals.messages_backlog_details.samples.0.sample=2"
		o.get(overview).expect(want)

		o.root.PutUser("other", "management")
		other := observed{o.world, o.relayed.As("other")}
		other.get(overview).expect("queue_totals.messages_backlog=0 queue_totals.messages_backlog_details.samples.0.sample=0")
		o.root.Permit("%2F", "other", "", "", "")
		other.get(overview).expect(want)

		o.api.Must("DELETE", "/api/queues/%2F/s", "")
		o.get("vhosts/%2F").expect("messages_ready=2 messages_backlog=2")
	})
}
