package amqp_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// declareQueue declares a durable queue named name(t, suffix) and returns that name.
func declareQueue(ch *amqptest.Channel, suffix string, arguments amqp091.Map) string {
	ch.T.Helper()
	return ch.Declare(&amqp091.QueueDeclare{Queue: name(ch.T, suffix), Durable: true, Arguments: table(ch.T, arguments)}).Queue
}

func withTTL(d time.Duration) amqp091.Properties {
	return amqp091.Properties{Expiration: strconv.FormatInt(d.Milliseconds(), 10)}
}

func TestExpiredMessagesAreNotDelivered(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for suffix, arguments := range map[string]amqp091.Map{"K": {}, "Q": {"x-queue-type": "quorum"}} {
			q := declareQueue(ch, suffix, arguments)
			ch.PutWith("", q, "first", withTTL(time.Hour))
			ch.PutWith("", q, "short", withTTL(50*time.Millisecond))
			ch.Put("", q, "last")
			ch.ExpectDepth(q, 2) // a message expires even behind a longer-lived one
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: suffix, NoAck: true})
			ch.ExpectBodies("first", "last")

			// An unacknowledged message does not expire until it is requeued.
			other := c.Channel(2)
			held := declareQueue(ch, suffix+"held", arguments)
			ch.PutWith("", held, "held", withTTL(200*time.Millisecond))
			d := other.MustGet(held)
			ch.PutWith("", held, "marker", withTTL(300*time.Millisecond))
			ch.ExpectDepth(held, 0)
			other.Nack(d.Tag, false, true)
			ch.ExpectDepth(held, 0)
			other.Quiet()
			if d := ch.Get(held, true); d != nil {
				t.Fatalf("got %q after it expired", d.Text())
			}
			other.Leave()
		}
	})
}

func TestShorterOfQueueAndMessageTTLApplies(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		short, long := declareQueue(ch, "short", amqp091.Map{"x-message-ttl": int32(50)}), declareQueue(ch, "long", amqp091.Map{"x-message-ttl": int32(3_600_000)})
		ch.PutWith("", short, "1", withTTL(time.Hour))
		ch.PutWith("", long, "2", withTTL(time.Hour))
		ch.PutWith("", long, "3", withTTL(50*time.Millisecond))
		ch.Put("", long, "4")
		ch.ExpectDepth(short, 0)
		ch.ExpectDepth(long, 2)
		if rest := ch.Drain(long); len(rest) != 2 || rest[0] != "2" || rest[1] != "4" {
			t.Fatalf("got %q, want [2 4]", rest)
		}
	})
}

func TestZeroTTLDeliversOnlyToWaitingConsumer(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, own := declareQueue(ch, "queue", amqp091.Map{"x-message-ttl": int32(0)}), ch.Queue(name(t, "own"))
		ch.Put("", q, "unconsumed")
		ch.PutWith("", own, "unconsumed", withTTL(0))
		for _, queue := range []string{q, own} {
			if d := ch.Get(queue, true); d != nil {
				t.Fatalf("got %q, want an empty queue", d.Text())
			}
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: queue, ConsumerTag: queue, NoAck: false})
			for range 100 {
				ch.PutWith("", queue, "consumed", withTTL(0))
				d := ch.Deliver()
				if d.Text() != "consumed" {
					t.Fatalf("got unexpected delivery %q", d.Text())
				}
				ch.Ack(d.Tag, false)
			}
			ch.PutWith("", queue, "returned", withTTL(0))
			ch.Nack(ch.Deliver().Tag, false, true)
			ch.ExpectDepth(queue, 0)
			ch.Quiet()
		}
	})
}

func TestRequeueKeepsOriginalExpiry(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.PutWith("", q, "m", withTTL(700*time.Millisecond))
		deadline := time.Now().Add(amqptest.Patience)
		for returns := 0; ; returns++ {
			d := ch.Get(q, false)
			if d == nil {
				if returns == 0 {
					t.Fatal("the message expired before its first delivery")
				}
				return
			}
			ch.Nack(d.Tag, false, true)
			if time.Now().After(deadline) {
				t.Fatalf("the message has not expired after %d requeues", returns)
			}
		}
	})
}

func TestMessageExpiresBehindOneWithoutTTL(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", deadLetterTo(dead, nil))
		ch.Put("", q, "stay")
		ch.PutWith("", q, "go", withTTL(100*time.Millisecond))
		if d := ch.MustGet(q); d.Text() != "stay" {
			t.Fatalf("got %q, want stay", d.Text())
		} else {
			ch.Ack(d.Tag, false)
		}
		if d := await(ch, dead); d.Text() != "go" {
			t.Fatalf("got dead letter %q, want go", d.Text())
		}
		ch.ExpectDepth(q, 0)
	})
}

func TestMessagesExpireByTheirOwnTTL(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", deadLetterTo(dead, nil))
		began := time.Now()
		times := map[string]time.Duration{"a": 300 * time.Millisecond, "b": 600 * time.Millisecond, "c": 100 * time.Millisecond}
		for _, body := range []string{"a", "b", "c"} {
			ch.PutWith("", q, body, withTTL(times[body]))
		}
		for range times {
			if d := await(ch, dead); time.Since(began) < times[d.Text()] {
				t.Errorf("%q expired too early, after %v", d.Text(), time.Since(began))
			}
		}
		ch.Confirm()
		ch.PutWith("", q, "long", withTTL(time.Minute))
		ch.PutWith("", q, "short", withTTL(50*time.Millisecond))
		ch.Settled(1, 2) // a message's TTL starts when it is enqueued
		ch.Nothing(100 * time.Millisecond)
		if got := ch.Drain(q); !slices.Equal(got, []string{"long"}) {
			t.Errorf("got %q, want only long", got)
		}
	})
}

func TestMessagesExpireInOrderWithoutConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", deadLetterTo(dead, amqp091.Map{"x-message-ttl": int32(200)}))
		var bodies []string
		for i := range 200 {
			bodies = append(bodies, fmt.Sprint(i))
			ch.Put("", q, bodies[i])
		}
		ch.ExpectDepth(dead, 200)
		ch.ExpectDepth(q, 0)
		if got := ch.Drain(dead); !slices.Equal(got, bodies) {
			t.Errorf("got dead letters %q, want all messages in order", got)
		}
	})
}
