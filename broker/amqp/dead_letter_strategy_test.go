package amqp_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The leader crashes while dead letters are in flight. Afterwards each message is in exactly one of
// the source queue and the target queue.
func TestDeadLettersSurviveFailover(t *testing.T) {
	const messages = 2000
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader := c.Leader()
		conn, ch := c.dial(leader)
		dead := ch.Queue("dead")
		q := ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true, Arguments: table(t, amqp091.Map{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
			"x-dead-letter-routing-key": dead, "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})}).Queue
		var want []string
		for i := range messages {
			want = append(want, fmt.Sprint(i))
		}
		conn.Fill(q, want...)
		var last uint64
		for range messages {
			last = ch.MustGet(q).Tag
		}
		ch.Nack(last, true, false)
		for ch.Look(dead).MessageCount == 0 { // wait for the first dead letter
		}
		leader.Kill()
		conn.ExpectEnd()
		_, again := c.dial(c.LeaderOf(c.Others(leader)...))
		// Messages that are still ready in q are those whose reject was not committed.
		again.ExpectDepth(dead, messages-again.Look(q).MessageCount)
		got := append(again.Drain(dead), again.Drain(q)...)
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("got %d messages, want each of %d exactly once", len(got), messages)
		}
	})
}

// With drop-head overflow, the at-least-once strategy falls back to at-most-once, so an unroutable
// dead letter is dropped.
func TestDropHeadDisablesAtLeastOnceDeadLettering(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, marks := name(t, "nowhere"), declareQueue(ch, "marks", nil)
		q := declareQueue(ch, "q", amqp091.Map{"x-queue-type": "quorum", "x-dead-letter-exchange": x, "x-dead-letter-strategy": "at-least-once", "x-overflow": "drop-head"})
		ch.Put("", q, "gone")
		reject(ch, q)
		marker := declareQueue(ch, "marker", amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": marks})
		ch.Put("", marker, "marker")
		reject(ch, marker)
		await(ch, marks) // once the marker arrives, the earlier dead letter has been processed
		ch.Exchange(x, "fanout")
		defer func() { ch.Call(&amqp091.ExchangeDelete{Exchange: x}) }()
		dead := declareQueue(ch, "dead", nil)
		ch.Bind(dead, x, "", nil)
		for range 20 {
			ch.ExpectDepth(dead, 0)
		}
	})
}
