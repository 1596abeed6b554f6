package amqp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// This file tests Warren's extensions to RabbitMQ's behaviour.

// withID returns message properties with the given value in the "id" header.
func withID(id any) amqp091.Properties {
	return amqp091.Properties{Headers: amqp091.Map{"id": id}}
}

// A duplicate is confirmed, but neither routed nor returned. Deduplication on a queue does not
// affect other queues.
func TestDeduplicationHeaderDropsDuplicates(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		once := table(t, amqp091.Map{"x-deduplication-header": "id", "x-deduplication-size": int32(2)})
		e, f, q, other := name(t, "e"), name(t, "f"), name(t, "q"), name(t, "other")
		ch.Call(&amqp091.ExchangeDeclare{Exchange: e, Type: "fanout", Arguments: once})
		ch.Exchange(f, "fanout")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: once})
		ch.Queue(other)
		for _, source := range []string{e, f} {
			ch.Bind(q, source, "", nil)
			ch.Bind(other, source, "", nil)
		}
		ch.Confirm()
		for _, id := range []any{"1", "1", int32(1), int64(1)} {
			ch.PutMethod(&amqp091.BasicPublish{Exchange: []byte(e), Mandatory: true}, "m", withID(id))
		}
		if others := ch.Settled(1, 4); len(others) > 0 {
			t.Fatalf("got unexpected events %+v with the confirms", others)
		}
		ch.ExpectDepth(q, 2)
		ch.ExpectDepth(other, 2)
		ch.PutMethod(&amqp091.BasicPublish{Exchange: []byte(f), Mandatory: true}, "m", withID("1"))
		ch.PutMethod(&amqp091.BasicPublish{RoutingKey: []byte(q), Mandatory: true}, "m", withID("1"))
		if others := ch.Settled(5, 6); len(others) > 0 {
			t.Fatalf("got unexpected events %+v with the confirms", others)
		}
		ch.ExpectDepth(q, 2)
		ch.ExpectDepth(other, 3)
		for _, id := range []string{"2", "3", "1"} { // the queue remembers only two IDs
			ch.PutWith("", q, "m", withID(id))
		}
		ch.Settled(7, 9)
		ch.ExpectDepth(q, 5)
		ch.Refused(&amqp091.ExchangeDeclare{Exchange: e, Type: "fanout"}, amqp091.PreconditionFailed,
			"inequivalent arg 'x-deduplication-header' for exchange '"+e+"' in vhost '/': received none but current is the value 'id' of type 'longstr'")
		ch.Refused(&amqp091.QueueDeclare{Queue: name(t, "bad"), Arguments: table(t, amqp091.Map{"x-deduplication-size": int32(2)})}, amqp091.PreconditionFailed,
			"invalid arg 'x-deduplication-size' for queue '"+name(t, "bad")+"' in vhost '/': \"requires x-deduplication-header\"")
	})
}

// The messages of a group go to one consumer at a time, in order. If that consumer disconnects, the
// next one takes over the group, starting with the unacknowledged messages.
func TestGroupGoesToOneConsumerInOrder(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-group-key": "customer"})})
		put := func(customer, body string) {
			ch.PutWith("", q, body, amqp091.Properties{Headers: amqp091.Map{"customer": customer}})
		}
		for _, body := range []string{"a1", "a2", "a3", "b1", "b2"} {
			put(body[:1], body)
		}
		one := dial(t)
		first, second := one.Channel(1), c.Channel(2)
		first.Qos(2, false)
		first.Consume(q, "first")
		held := first.ExpectBodies("a1", "a2")
		second.Consume(q, "second")
		got := second.ExpectBodies("b1", "b2")
		second.Quiet()
		first.Ack(held[0].Tag, false)
		first.ExpectBodies("a3")
		put("a", "a4")
		first.Quiet()
		second.Quiet()
		second.Ack(got[1].Tag, true)
		one.Cut()
		for i, d := range second.ExpectBodies("a2", "a3", "a4") {
			if d.Redelivered != (i < 2) {
				t.Errorf("message %s: got unexpected redelivered flag %v", d.Text(), d.Redelivered)
			}
		}
		ch.Refused(&amqp091.QueueDeclare{Queue: name(t, "bad"), Arguments: table(t, amqp091.Map{"x-group-key": int32(1)})}, amqp091.PreconditionFailed,
			"invalid arg 'x-group-key' for queue '"+name(t, "bad")+"' in vhost '/': {unacceptable_type,signedint}")
		ch.Refused(&amqp091.QueueDeclare{Queue: name(t, "bad"), Arguments: table(t, amqp091.Map{"x-group-key": "h", "x-max-length": int32(1)})}, amqp091.PreconditionFailed,
			"invalid arg 'x-group-key' for queue '"+name(t, "bad")+"' in vhost '/': a queue with groups cannot have x-max-length")
	})
}

// With groups keyed by routing key, an unacknowledged basic.get reserves the message's group for
// its channel.
func TestGetReservesRoutingKeyGroup(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Declare(&amqp091.QueueDeclare{Queue: name(t, "q"), Durable: true, Arguments: table(t, amqp091.Map{"x-group-key": "routing-key"})}).Queue
		e := ch.Exchange(name(t, "e"), "fanout")
		ch.Bind(q, e, "", nil)
		for _, body := range []string{"a1", "a2", "b1"} {
			ch.Put(e, body[:1], body)
		}
		other := c.Channel(2)
		if d := ch.MustGet(q); d.Text() != "a1" {
			t.Fatalf("got %s, want a1", d.Text())
		}
		if d := other.MustGet(q); d.Text() != "b1" {
			t.Fatalf("got %s, want b1", d.Text())
		}
		if d := other.Get(q, false); d != nil {
			t.Fatalf("got %s although another channel holds its group", d.Text())
		}
		if d := ch.MustGet(q); d.Text() != "a2" {
			t.Fatalf("got %s, want a2", d.Text())
		}
	})
}

// After a leader change has closed relayed connections, single active, exclusive and prioritized
// consumers are chosen from the clients that reconnect, regardless of the old leader's consumers.
// When the active consumer cancels, the next one takes over immediately.
func TestConsumerRolesResetAfterLeaderChange(t *testing.T) {
	withCluster(t, relayed, func(t *testing.T, c *testCluster) {
		leader, through := c.Leader(), c.Followers()[0]
		conn, ch := c.dial(through)
		single := ch.Declare(&amqp091.QueueDeclare{Queue: "single", Durable: true, Arguments: table(t, singleActive)}).Queue
		alone, ranked := ch.Queue("alone"), ch.Queue("ranked")
		high := table(t, amqp091.Map{"x-priority": int32(5)})
		other := conn.Channel(2)
		ch.Consume(single, "one")
		other.Consume(single, "two")
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: alone, ConsumerTag: "alone", Exclusive: true})
		conn.Fill(single, "1", "2")
		ch.ExpectBodies("1", "2")
		leader.Kill()
		conn.ExpectEnd()

		back, two := c.dial(through) // the previously inactive consumer reconnects first
		two.Consume(single, "two")
		for _, d := range two.ExpectBodies("1", "2") {
			if !d.Redelivered {
				t.Errorf("%s is not marked as redelivered", d.Text())
			}
		}
		one := back.Channel(2)
		one.Consume(single, "one")
		back.Fill(single, "3")
		two.Ack(two.ExpectBodies("3")[0].Tag, true)
		one.Quiet()
		two.Call(&amqp091.BasicCancel{ConsumerTag: "two"})
		back.Fill(single, "4")
		one.ExpectBodies("4")

		one.ConsumeWith(&amqp091.BasicConsume{Queue: alone, ConsumerTag: "alone", Exclusive: true})
		two.Refused(&amqp091.BasicConsume{Queue: alone}, amqp091.AccessRefused, "queue 'alone' in vhost '/' in exclusive use")
		two.Consume(ranked, "low")
		one.ConsumeWith(&amqp091.BasicConsume{Queue: ranked, ConsumerTag: "high", Arguments: high})
		back.Fill(ranked, "5", "6")
		one.ExpectBodies("5", "6")
		two.Quiet()
	})
}
