package amqp_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// limit creates a vhost, which is deleted when the test ends, and sets the limit c on it. If vhost
// is empty, it creates nothing and sets the limit through p's existing session.
func (p *operatorSession) limit(vhost string, c fsm.PutLimit) {
	p.Helper()
	in := p.session
	if vhost != "" {
		if err := in.PutVhost(p.Context(), vhost); err != nil {
			p.Fatal(err)
		}
		p.Cleanup(func() { _ = p.session.DeleteVhost(context.WithoutCancel(p.Context()), vhost, func() {}) })
		in = operatorOf(p.T, vhost).session
	}
	if err := in.PutLimit(p.Context(), c); err != nil {
		p.Fatal(err)
	}
}

func TestVhostConnectionLimitIsEnforced(t *testing.T) {
	withNode(t, func(t *testing.T) {
		p := operator(t)
		vhost := name(t, "v")
		p.limit(vhost, fsm.PutLimit{Name: "max-connections", Value: 1})
		first := dialWith(t, amqptest.Options{Vhost: vhost})
		refused := connect(t)
		refused.Login(amqptest.Options{Vhost: vhost})
		refused.Send(0, &amqp091.ConnectionOpen{VirtualHost: vhost})
		refused.ReceiveClose(amqp091.NotAllowed, amqp091.ConnectionOpenID, "access to vhost '"+vhost+"' refused for user 'guest': connection limit (1) is reached")
		first.Close()
		dialWith(t, amqptest.Options{Vhost: vhost}).Close()
	})
}

func TestVhostQueueLimitIsEnforced(t *testing.T) {
	withNode(t, func(t *testing.T) {
		p := operator(t)
		vhost := name(t, "v")
		p.limit(vhost, fsm.PutLimit{Name: "max-queues", Value: 1})
		ch := dialWith(t, amqptest.Options{Vhost: vhost}).Channel(1)
		ch.Queue("one")
		ch.Queue("one")
		ch.Refused(&amqp091.QueueDeclare{Queue: "two", Durable: true}, amqp091.PreconditionFailed, "cannot declare queue 'two': queue limit in vhost '"+vhost+"' (1) is reached")
		ch.Call(&amqp091.QueueDelete{Queue: "one"})
		ch.Queue("two")
	})
}

// Concurrent publishers to several queues fill a vhost exactly to its max-bytes limit. Further
// publishes are nacked until an ack frees capacity.
func TestVhostByteLimitIsEnforced(t *testing.T) {
	withNode(t, func(t *testing.T) {
		const publishers, each, capacity = 10, 30, 37
		p := operator(t)
		vhost := name(t, "v")
		p.limit(vhost, fsm.PutLimit{Name: "max-bytes", Value: 10*capacity + 9})
		into := func() *amqptest.Channel {
			return dialWith(t, amqptest.Options{Vhost: vhost}).Channel(1)
		}
		ch := into()
		queues := []string{ch.Queue("one"), ch.Queue("two"), ch.Queue("three")}
		var all []*amqptest.Channel
		for range publishers {
			c := into()
			c.Confirm()
			var b []byte
			for i := range each {
				b = c.Message(b, &amqp091.BasicPublish{RoutingKey: []byte(queues[i%3])}, nil, []byte("ten  bytes"))
			}
			c.Raw(b)
			all = append(all, c)
		}
		taken := 0
		for _, c := range all {
			refused, _ := c.Outcomes(1, each)
			taken += each - len(refused)
		}
		ready := 0
		for _, q := range queues {
			ready += int(ch.Look(q).MessageCount)
		}
		if taken != capacity || ready != capacity {
			t.Errorf("%d messages were confirmed and %d are ready, want %d", taken, ready, capacity)
		}
		ch.Confirm()
		if refused := put(ch, 0, "", queues[0], "ten  bytes"); len(refused) != 1 {
			t.Error("a full vhost accepted a message")
		}
		tx := into()
		tx.Call(&amqp091.TxSelect{})
		tx.Put("", queues[0], "")
		tx.Put("", queues[1], "ten  bytes")
		tx.Refused(&amqp091.TxCommit{}, amqp091.PreconditionFailed, "partial tx completion: nothing was published: QUEUE_FULL - the transaction's messages would exceed the limit of vhost '"+vhost+"' (max-bytes)")
		got := ch.MustGet(queues[0])
		if refused := put(ch, 1, "", queues[0], "ten  bytes"); len(refused) != 1 {
			t.Error("an unacknowledged delivery freed capacity")
		}
		ch.Ack(got.Tag, false)
		if refused := put(ch, 2, "", queues[2], "ten  bytes", "ten  bytes"); !slices.Equal(refused, []uint64{4}) {
			t.Errorf("publishes %v were nacked, want [4]", refused)
		}
	})
}

// Publishes above max-publish-rate are throttled, not lost. Consuming on the same connection and
// publishing to other vhosts are unaffected.
func TestVhostPublishRateIsThrottled(t *testing.T) {
	withNode(t, func(t *testing.T) {
		const rate, burst, messages = 100, 10, 60
		p := operator(t)
		vhost := name(t, "v")
		p.limit(vhost, fsm.PutLimit{Name: "max-publish-rate", Value: rate})
		c := dialWith(t, amqptest.Options{Vhost: vhost})
		ch, consumer := c.Channel(1), c.Channel(2)
		q, work := ch.Queue("q"), ch.Queue("work")
		ch.Confirm()
		put(ch, 0, "", work, "one", "two")
		consumer.Qos(1, false)
		consumer.Consume(work, "c")
		first := consumer.ExpectBodies("one")[0]
		began := time.Now()
		var b []byte
		for range messages {
			b = ch.Message(b, &amqp091.BasicPublish{RoutingKey: []byte(q)}, nil, []byte("x"))
		}
		ch.Raw(b)
		consumer.Ack(first.Tag, false)
		consumer.ExpectBodies("two")
		elsewhere := dial(t).Channel(1)
		elsewhere.Confirm()
		put(elsewhere, 0, "", elsewhere.Queue(name(t, "free")), make([]string, 10*messages)...)
		if got := consumer.Look(q).MessageCount; got == messages && time.Since(began) < (messages-burst)*time.Second/rate {
			t.Error("no publish was throttled")
		}
		if refused, _ := ch.Outcomes(3, messages+2); len(refused) > 0 {
			t.Errorf("publishes %v were nacked, want none", refused)
		}
		if took := time.Since(began); took < (messages-burst)*time.Second/rate {
			t.Errorf("%d messages were accepted within %v despite a limit of %d per second", messages, took, rate)
		}
		consumer.ExpectDepth(q, messages)
	})
}
