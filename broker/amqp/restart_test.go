package amqp_test

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestOnlyDurableStateSurvivesRestart(t *testing.T) {
	t.Parallel()
	var config server.Config
	config.Cluster.DataDir = t.TempDir()
	node := startVia(t, "", config)
	c := amqptest.Dial(t, node.AMQPAddr())
	ch := c.Channel(1)
	ch.Queue("durable")
	ch.Queue("held")
	ch.Declare(&amqp091.QueueDeclare{Queue: "transient"})
	ch.Declare(&amqp091.QueueDeclare{Queue: "exclusive", Exclusive: true, Durable: true})
	ch.Exchange("x", "topic")
	ch.Call(&amqp091.ExchangeDeclare{Exchange: "gone", Type: "direct"})
	ch.Bind("durable", "x", "a.#", nil)
	ch.Bind("transient", "x", "a.#", nil)
	ch.Bind("durable", "gone", "k", nil)
	ch.BindExchange("amq.fanout", "x", "b")
	ch.Bind("durable", "amq.fanout", "", nil)
	ch.Confirm()
	ch.PutWith("x", "a.1", "kept", amqp091.Properties{DeliveryMode: 2})
	ch.PutWith("x", "a.2", "lost", amqp091.Properties{DeliveryMode: 1})
	for _, text := range []string{"1", "2", "3"} {
		ch.PutWith("", "held", text, amqp091.Properties{DeliveryMode: 2})
	}
	ch.Settled(1, 5)
	ch.MustGet("held")
	_ = node.stop()

	node = startVia(t, "", config)
	ch = amqptest.Dial(t, node.AMQPAddr()).Channel(1)
	if ch.Exists("transient") || ch.Exists("exclusive") {
		t.Error("a transient or exclusive queue survived the restart")
	}
	expectNoExchange(ch, "gone")
	if got := ch.Drain("durable"); len(got) != 1 || got[0] != "kept" {
		t.Errorf("got %v, want only the persistent message", got)
	}
	for i, text := range []string{"1", "2", "3"} {
		if d := ch.MustGet("held"); d.Text() != text || i == 0 && !d.Redelivered {
			t.Errorf("got %q, redelivered %v", d.Text(), d.Redelivered)
		}
	}
	ch.PutMandatory("x", "a.3", "by a topic")
	ch.PutMandatory("x", "b", "by two exchanges")
	ch.ExpectDepth("durable", 2)
	ch.Quiet()
}

func TestPersistentMessagesSurviveClusterCrash(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		through := c.Followers()[0]
		conn, ch := c.dial(through)
		q := ch.Queue("q")
		ch.Confirm()
		var want []string
		for i := range 200 {
			text := fmt.Sprint(i)
			want = append(want, text)
			ch.PutWith("", q, text, persistent)
		}
		ch.Settled(1, 200)
		ch.Qos(3, false)
		ch.Consume(q, "t")
		ch.ExpectBodies("0", "1", "2")
		for _, m := range c.Nodes {
			m.Kill()
		}
		conn.ExpectEnd()
		c.Net.Heal()
		for _, m := range c.Nodes {
			m.Restart()
		}
		c.Leader()
		_, again := c.dial(through)
		for i, text := range want {
			if d := again.MustGet(q); d.Text() != text || i < 3 && !d.Redelivered {
				t.Fatalf("message %d is %q, redelivered %v", i, d.Text(), d.Redelivered)
			}
		}
		if again.Get(q, true) != nil {
			t.Error("the queue has more messages than were published")
		}
		c.AwaitConvergence()
	})
}
