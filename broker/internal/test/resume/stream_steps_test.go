package resume

import (
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The tests of streams use the stream "s" and the cursor "c". A message's body is its offset.

// streamOf declares the stream and fills it with n messages.
func streamOf(ch *amqptest.Channel, n int) {
	ch.T.Helper()
	queueOf(ch, "s", 0, amqp091.Map{"x-queue-type": "stream"})
	if n > 0 {
		ch.Fill("s", numbered(0, n-1)...)
	}
}

// fromFirst and withCursor are consumer arguments.
var (
	fromFirst  = amqp091.Map{"x-stream-offset": "first"}
	withCursor = amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "c"}
)

// read starts a consumer of the stream with the tag "s", and waits for the given first deliveries.
func read(ch *amqptest.Channel, prefetch uint16, arguments amqp091.Map, offsets ...int) {
	ch.T.Helper()
	ch.Qos(prefetch, false)
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: "s", ConsumerTag: "s", Arguments: amqptest.Table(ch.T, arguments)})
	expectOffsets(ch, false, offsets...)
}

// expectOffsets waits for deliveries, and checks their offsets, bodies and redelivered flags.
func expectOffsets(ch *amqptest.Channel, redelivered bool, offsets ...int) {
	ch.T.Helper()
	for _, want := range offsets {
		d := ch.ExpectBodies(strconv.Itoa(want))[0]
		header, _ := d.Headers().Lookup("x-stream-offset")
		if got, ok := header.Int(); !ok || got != int64(want) || d.Redelivered != redelivered {
			ch.T.Fatalf("got offset %d with redelivered %t, want %d with %t", got, d.Redelivered, want, redelivered)
		}
	}
}

// expectOnlyOffsets waits for first deliveries, and checks that no other event follows.
func expectOnlyOffsets(ch *amqptest.Channel, offsets ...int) {
	ch.T.Helper()
	expectOffsets(ch, false, offsets...)
	ch.Nothing(aWhile)
}

// expectCursor waits until the replicated cursor is at an offset, and checks that it stays there.
func (c *testCluster) expectCursor(offset uint64) {
	c.t.Helper()
	current := func() uint64 {
		m := c.leader().Machine()
		q, _ := m.Queue(1, "s")
		cursor, ok := m.Cursor(q.Number, "c")
		if !ok {
			c.t.Fatal("the cursor does not exist")
		}
		return cursor.Next - 1
	}
	c.await(fmt.Sprint("the cursor to reach offset ", offset), func() bool { return current() >= offset })
	c.pass(aWhile)
	if current() != offset {
		c.t.Fatalf("the cursor is at offset %d, want %d", current(), offset)
	}
}
