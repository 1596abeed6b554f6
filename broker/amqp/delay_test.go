package amqp_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// withDelay returns message properties with the given x-delay header.
func withDelay(delay any) amqp091.Properties {
	return amqp091.Properties{Headers: amqp091.Map{"x-delay": delay, "order": int32(7)}, DeliveryMode: 2}
}

// delayedExchange returns the exchange declaration that RabbitMQ's delayed message plugin expects.
func delayedExchange(ch *amqptest.Channel, name string, inner any) *amqp091.ExchangeDeclare {
	arguments := amqp091.Map{}
	if inner != nil {
		arguments["x-delayed-type"] = inner
	}
	return &amqp091.ExchangeDeclare{Exchange: name, Type: "x-delayed-message", Durable: true, Arguments: amqptest.Table(ch.T, arguments)}
}

// Delayed messages arrive in the order of their due times and never early, with x-delay negated.
func TestDelayedExchangeDeliversWhenDue(t *testing.T) {
	for _, inner := range []string{"direct", "topic", "fanout", "headers"} {
		t.Run(inner, func(t *testing.T) {
			beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) { expectDelayed(t, ch, inner) })
		})
	}
}

func expectDelayed(t *testing.T, ch *amqptest.Channel, inner string) {
	x, q := name(t, "x"), ch.Queue(name(t, "q"))
	ch.Call(delayedExchange(ch, x, inner))
	ch.Bind(q, x, "key", amqp091.Map{"order": int32(7)})
	ch.Call(&amqp091.ConfirmSelect{})
	began := time.Now()
	ch.PutWith(x, "key", "late", withDelay(int32(900)))
	ch.PutWith(x, "key", "middle", withDelay("600"))
	ch.PutWith(x, "key", "soon", withDelay(int64(300)))
	ch.PutWith(x, "key", "now", withDelay(int32(-900)))
	for acked := 0; acked < 4; {
		m := ch.Next().Method.(*amqp091.BasicAck)
		acked++
		if m.Multiple {
			acked = int(m.DeliveryTag)
		}
	}
	ch.Consume(q, "")
	for _, want := range []struct {
		text  string
		after time.Duration
		delay int32
	}{{"now", 0, -900}, {"soon", 300, -300}, {"middle", 600, -600}, {"late", 900, -900}} {
		d := ch.Deliver()
		at := time.Since(began)
		delay := headers(ch, d)["x-delay"]
		if d.Text() != want.text || delay != want.delay || headers(ch, d)["order"] != int32(7) || d.Exchange != x || d.Key != "key" {
			t.Fatalf("got %q from exchange %q with key %q and headers %v, want %q with x-delay %d", d.Text(), d.Exchange, d.Key, headers(ch, d), want.text, want.delay)
		}
		if after := want.after * time.Millisecond; at < after || at > after+200*time.Millisecond {
			t.Errorf("%q arrived after %v, want %v", want.text, at, after)
		}
	}
}

// The error texts are those of RabbitMQ's delayed message plugin.
func TestDelayedExchangeRejectsInvalidType(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		x := name(t, "x")
		missing := "Invalid argument, 'x-delayed-type' must be an existing exchange type"
		ch.Refused(delayedExchange(ch, x, nil), amqp091.PreconditionFailed, missing)
		ch.Refused(delayedExchange(ch, x, int32(1)), amqp091.PreconditionFailed, missing)
		ch.Refused(delayedExchange(ch, x, "x-delayed-message"), amqp091.PreconditionFailed,
			"Invalid argument, 'x-delayed-message' can't be used for 'x-delayed-type'")
		ch.Call(delayedExchange(ch, x, "topic"))
		ch.Call(delayedExchange(ch, x, "topic"))
		ch.Refused(delayedExchange(ch, x, "fanout"), amqp091.PreconditionFailed, "inequivalent arg 'x-delayed-type' for exchange '"+x+
			"' in vhost '/': received 'fanout' but current is 'topic'")
		ch.Refused(delayedExchange(ch, name(t, "odd"), "odd"), amqp091.PreconditionFailed, "unknown exchange type 'odd'")
	})
}

// An ordinary exchange routes a message with x-delay at once, and no queue shows it while it waits.
func TestDelayWorksOnAnyExchange(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, q := ch.Exchange(name(t, "x"), "topic"), ch.Queue(name(t, "q"))
		ch.Bind(q, x, "a.*", nil)
		publish := func(exchange, key, body string, delay int32) {
			ch.PutMethod(&amqp091.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key), Mandatory: true}, body, withDelay(delay))
		}
		publish(x, "a.b", "topic", 3000)
		publish("", q, "default", 3100)
		publish(x, "b", "unroutable", 3000)
		ch.Expect(amqp091.BasicReturnID)
		ch.Call(&amqp091.ExchangeDelete{Exchange: x})
		if n := ch.Look(q).MessageCount; n != 0 {
			t.Fatalf("got %d messages before the delay elapsed, want 0", n)
		}
		for _, want := range []string{"topic", "default"} {
			if d := await(ch, q); d.Text() != want {
				t.Fatalf("got %q, want %q", d.Text(), want)
			}
		}
	})
}

func TestDeadLetterIsNotDelayedAgain(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, q, dead := name(t, "x"), name(t, "q"), ch.Queue(name(t, "dead"))
		ch.Call(delayedExchange(ch, x, "fanout"))
		ch.Bind(dead, x, "", nil)
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-dead-letter-exchange": x})})
		ch.PutWith("", q, "m", withDelay("100"))
		ch.ExpectDepth(q, 1)
		reject(ch, q)
		if d := await(ch, dead); d.Text() != "m" || headers(ch, d)["x-delay"] != int32(-100) {
			t.Fatalf("got %q with headers %v, want m with x-delay -100", d.Text(), headers(ch, d))
		}
	})
}

// A requeued message is redelivered after a delay that doubles each time, without delaying other
// messages. At the delivery limit it is dead-lettered.
func TestRetryDelayGrowsExponentially(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, dead := name(t, "q"), ch.Queue(name(t, "dead"))
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-delayed-retry-min": int32(200), "x-delayed-retry-multiplier": int32(2),
			"x-delivery-limit": int32(2), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})})
		ch.Put("", q, "poison")
		ch.Consume(q, "")
		d := ch.Deliver()
		for i, wait := range []time.Duration{200 * time.Millisecond, 400 * time.Millisecond} {
			returned := time.Now()
			ch.Send(&amqp091.BasicNack{DeliveryTag: d.Tag, Requeue: true})
			if i == 0 {
				ch.Put("", q, "good")
				good := ch.Deliver()
				if good.Text() != "good" {
					t.Fatalf("got %q during its retry delay, want good", good.Text())
				}
				ch.Send(&amqp091.BasicAck{DeliveryTag: good.Tag})
			}
			d = ch.Deliver()
			if after := time.Since(returned); d.Text() != "poison" || !d.Redelivered || after < wait || after > wait+200*time.Millisecond {
				t.Fatalf("%q arrived %v after the nack, redelivered %v; want %v", d.Text(), after, d.Redelivered, wait)
			}
		}
		ch.Send(&amqp091.BasicNack{DeliveryTag: d.Tag, Requeue: true})
		if got := await(ch, dead); got.Text() != "poison" {
			t.Fatalf("got dead letter %q, want poison", got.Text())
		}
		ch.ExpectDepth(q, 0)
	})
}

// Delayed messages arrive when they are due or, during a failover, once there is a new leader.
func TestDelaysSurviveFailover(t *testing.T) {
	const messages, every, slack = 100, 100 * time.Millisecond, 200 * time.Millisecond
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader, through := c.Leader(), c.Followers()[0]
		_, ch := c.dial(through)
		q := ch.Queue("q")
		ch.Confirm()
		began := time.Now()
		for i := range messages {
			ch.PutWith("", q, fmt.Sprint(i), withDelay(int64(i+1)*every.Milliseconds()))
		}
		ch.Settled(1, messages)
		confirmed, leads := time.Since(began), time.Duration(0)
		for next := 0; next < messages; {
			d := await(ch, q)
			if n, err := strconv.Atoi(d.Text()); err != nil || n != next {
				t.Fatalf("got %q, want %d", d.Text(), next)
			}
			due := time.Duration(next+1) * every
			// The cluster's clock may run up to 10% fast.
			if at := time.Since(began); at < due*9/10 || at > max(due+confirmed, leads)+slack {
				t.Fatalf("message %d arrived after %v, want %v", next, at, due)
			}
			next++
			if next == messages/2 {
				leader.Kill()
				c.Leader()
				leads = time.Since(began)
			}
		}
	})
}

// RabbitMQ's plugin also closes the channel for such text, and ignores values of other types.
func TestDelayThatCannotBeGivenIsRefused(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		for _, delay := range []any{"", "0", "-5.0", nil, true} {
			ch.PutWith("", q, "at once", withDelay(delay))
		}
		ch.ExpectDepth(q, 5)
		for delay, text := range map[any]string{"soon": "soon", int64(1_800_000_000_000): "1800000000000", 1.8e12: "1800000000000"} {
			ch := c.Channel(2)
			ch.PutWith("", q, "refused", withDelay(delay))
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID,
				`x-delay must be a whole number of milliseconds up to ten years, such as 5000, not "`+text+`"`)
		}
		ch.ExpectDepth(q, 5)
	})
}
