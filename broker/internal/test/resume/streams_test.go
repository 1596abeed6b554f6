package resume

import (
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestStreamConsumersKeepTheirPositions(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		plain := c.connect()
		tail, cursor := plain.Channel(2), plain.Channel(3)
		streamOf(plain, 5)
		read(plain, 2, fromFirst, 0, 1)
		plain.Nack(2, false, true) // only returns credit
		expectOffsets(plain, false, 2)
		read(tail, 9, nil)
		read(cursor, 3, withCursor, 0, 1, 2)
		cursor.Ack(2, false)
		expectOffsets(cursor, false, 3)
		c.failOver()

		expectOnlyOffsets(plain)
		plain.Ack(3, true)
		expectOnlyOffsets(plain, 3, 4)
		plain.Fill("s", "5")
		expectOnlyOffsets(tail, 5)

		c.expectCursor(0)
		cursor.Ack(1, false)
		expectOnlyOffsets(cursor, 4)
		c.expectCursor(2)
		cursor.Nack(3, false, true)
		expectOffsets(cursor, true, 2)
		cursor.Ack(6, true)
		expectOnlyOffsets(cursor, 5)
		c.expectCursor(5)
	})
}

// A new leader that resolved the positions again would skip the messages.
func TestStreamDeliveriesLostInTransitArriveOnce(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		next, publisher := c.connect(), c.connectTo(newLeader)
		last, cursor := next.Channel(2), next.Channel(3)
		streamOf(next, 2)
		read(next, 9, amqp091.Map{"x-stream-offset": "next"})
		read(last, 9, amqp091.Map{"x-stream-offset": "last"}, 1)
		read(cursor, 9, amqp091.Map{"x-stream-cursor": "c"})
		c.cut(oldLeader, third)
		publisher.Fill("s", "2", "3")
		c.failOver()
		for _, ch := range []*amqptest.Channel{next, last, cursor} {
			expectOnlyOffsets(ch, 2, 3)
		}
		c.expectCursor(2)
	})
}

func TestStreamFiltersSurvive(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		red, publisher := c.connect(), c.connectTo(newLeader)
		lenient := red.Channel(2)
		streamOf(red, 0)
		offset := 0
		publish := func(values ...string) {
			for _, value := range values {
				var p amqp091.Properties
				if value != "" {
					p.Headers = amqp091.Map{"x-stream-filter-value": value}
				}
				publisher.PutWith("", "s", strconv.Itoa(offset), p)
				offset++
			}
			c.expectStored("s", uint64(offset))
		}
		publish("red", "blue", "", "green", "red", "green")
		read(red, 1, amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "c", "x-stream-filter": "red"}, 0)
		read(lenient, 9, amqp091.Map{"x-stream-offset": "first", "x-stream-filter": "blue",
			"x-stream-match-unfiltered": true}, 1, 2)
		c.failOver()
		publish("", "green", "blue")
		expectOnlyOffsets(lenient, 6, 8)
		c.expectCursor(0)
		red.Ack(1, false)
		expectOnlyOffsets(red, 4)
		red.Ack(2, false)
		c.expectCursor(9)
		expectOnlyOffsets(red)
	})
}

func TestStreamDeliveriesSurviveRetention(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "s", 0, amqp091.Map{"x-queue-type": "stream", "x-max-age": "2s"})
		ch.Fill("s", numbered(0, 3)...)
		read(ch, 2, withCursor, 0, 1)
		c.expectStored("s", 0)
		c.failOver()
		ch.Fill("s", numbered(4, 6)...)
		expectOnlyOffsets(ch)
		ch.Ack(1, false)
		ch.Nack(2, false, true)
		expectOffsets(ch, false, 4, 5)
		c.expectCursor(4)
	})
}

func TestStreamDeletedDuringTheChange(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		plain, other := c.connect(), c.connectTo(newLeader)
		cursor := plain.Channel(2)
		streamOf(other, 3)
		read(plain, 2, fromFirst, 0, 1)
		read(cursor, 2, withCursor, 0, 1)
		c.cut(oldLeader, third)
		other.Call(&amqp091.QueueDelete{Queue: "s"})
		streamOf(other, 3) // has the same name, and a cursor of the same name
		read(other, 1, withCursor, 0)
		c.failOver()
		for _, ch := range []*amqptest.Channel{plain, cursor} {
			ch.Expect(amqp091.BasicCancelID)
			ch.Ack(1, false)
			ch.Nack(2, false, true)
			expectOnlyOffsets(ch)
			ch.Quiet()
		}
		c.expectCursor(0)
		c.expectStored("s", 3)
	})
}

func TestStreamAcknowledgementTimeoutSurvives(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		const timeout = 3 * time.Second
		ch, standby := c.connect(), c.connectTo(newLeader)
		streamOf(ch, 3)
		read(ch, 2, amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "c",
			"x-consumer-timeout": timeout.Milliseconds()}, 0, 1)
		began := time.Now()
		read(standby, 9, withCursor)
		ch.Ack(1, false)
		expectOffsets(ch, false, 2)
		c.pass(timeout / 2)
		c.failOver()
		expectTimeout(t, ch)
		if took := time.Since(began); took < timeout || took > timeout*3/2 {
			t.Errorf("the consumer was cancelled after %v, want about %v", took, timeout)
		}
		expectOnlyOffsets(standby, 1, 2)
		c.expectCursor(1)
	})
}
