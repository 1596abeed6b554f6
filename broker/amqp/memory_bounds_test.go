package amqp_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// An alarm also blocks a message so large that it is sent to the Raft log in parts. Other channels
// keep working meanwhile.
func TestAlarmBlocksLargeMessage(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c := node.open(t, amqptest.Options{})
		publishing, settling := c.Channel(1), c.Channel(2)
		q := settling.Queue("q")
		publishing.Confirm()
		node.setAlarm(t, true)
		publishing.Put("", q, strings.Repeat("x", 2<<20))
		expectBlocked(c)
		if n := settling.Look(q).MessageCount; n != 0 {
			t.Fatalf("%d messages were stored during the alarm", n)
		}
		node.setAlarm(t, false)
		c.Expect(0, amqp091.ConnectionUnblockedID)
		publishing.Settled(1, 1)
		if d := settling.MustGet(q); len(d.Body) != 2<<20 {
			t.Fatalf("got a body of %d bytes, want 2 MiB", len(d.Body))
		}
	})
}

// The memory that a connection's blocked publishes can use does not grow with its number of
// channels. The test needs TCP's backpressure.
func TestBlockedPublishMemoryIsBoundedPerConnection(t *testing.T) {
	t.Parallel()
	node := startAlarmNode(t)
	c := node.open(t, amqptest.Options{})
	q := c.Channel(1).Queue("q")
	const channels, each = 24, 3
	var b []byte
	for i := range channels {
		ch := c.Channel(uint16(2 + i))
		for range each {
			b = ch.Message(b, &amqp091.BasicPublish{RoutingKey: []byte(q)}, nil, bytes.Repeat([]byte("x"), 1<<20))
		}
	}
	node.setAlarm(t, true)
	if c.TryRaw(b, 3*time.Second) {
		t.Errorf("the broker read %d MiB of publishes during an alarm", len(b)>>20)
	}
	c.Cut()
	node.setAlarm(t, false)
}

// An ack of all deliveries does not count towards the transaction's operation limit if nothing is
// unacknowledged.
func TestEmptyAcksDoNotFillTransaction(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		ch.Call(&amqp091.TxSelect{})
		var b []byte
		for range 70_000 {
			b = (&amqp091.BasicAck{Multiple: true}).AppendFrame(b, ch.Number)
		}
		c.Raw(b)
		q := ch.Queue(name(t, "q"))
		ch.Put("", q, "m")
		ch.Call(&amqp091.TxCommit{})
		ch.ExpectDepth(q, 1)
	})
}

func TestTransactionBytesAreBoundedPerConnection(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, _ *amqptest.Channel) {
		body := bytes.Repeat([]byte("x"), 1<<20)
		fill := func(ch *amqptest.Channel, messages int) {
			ch.Call(&amqp091.TxSelect{})
			for range messages {
				c.Raw(ch.Message(nil, &amqp091.BasicPublish{RoutingKey: []byte("nobody")}, nil, body))
			}
		}
		first, second := c.Channel(2), c.Channel(3)
		fill(first, 100)
		fill(second, 40)
		second.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, "")
		second.Reopen() // closing the channel released the bytes of its transaction
		fill(second, 20)
		second.Call(&amqp091.TxCommit{})
		first.Call(&amqp091.TxRollback{})
		fill(second, 100)
		second.Leave()
		first.Call(&amqp091.TxCommit{})
	})
}
