package amqp_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// declareBothTypes declares a queue of the default type and a quorum queue, and returns their
// names.
func declareBothTypes(ch *amqptest.Channel, suffix string) []string {
	ch.T.Helper()
	return []string{ch.Queue(name(ch.T, "K"+suffix)), ch.Declare(amqptest.Quorum(name(ch.T, "Q"+suffix))).Queue}
}

func TestDeliveryTagsCountUpPerChannel(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3", "4", "5")
		if d := ch.MustGet(q); d.Tag != 1 {
			t.Fatalf("got tag %d, want 1", d.Tag)
		}
		if d := ch.Get(q, true); d.Tag != 2 {
			t.Fatalf("got tag %d, want 2", d.Tag)
		}
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t", NoAck: true})
		for i, d := range ch.ExpectBodies("3", "4", "5") {
			if d.Tag != uint64(i+3) {
				t.Fatalf("delivery %d has tag %d", i+3, d.Tag)
			}
		}
		other := c.Channel(2)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		c.Fill(q, "6")
		if d := other.MustGet(q); d.Tag != 1 {
			t.Fatalf("got tag %d on another channel, want 1", d.Tag)
		}
	})
}

// settleMethods maps "ack", "nack" and "reject" to functions that build that method for a delivery
// tag.
var settleMethods = map[string]func(tag uint64) amqp091.Method{
	"ack":    func(tag uint64) amqp091.Method { return &amqp091.BasicAck{DeliveryTag: tag} },
	"nack":   func(tag uint64) amqp091.Method { return &amqp091.BasicNack{DeliveryTag: tag, Requeue: true} },
	"reject": func(tag uint64) amqp091.Method { return &amqp091.BasicReject{DeliveryTag: tag, Requeue: true} },
}

func TestUnknownDeliveryTagClosesChannel(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q, other := ch.Queue(name(t, "q")), c.Channel(2)
		c.Fill(q, "m")
		for kind, settle := range settleMethods {
			ch.Refused(settle(99), amqp091.PreconditionFailed, "unknown delivery tag 99")
			d := ch.MustGet(q)
			other.Refused(settle(d.Tag), amqp091.PreconditionFailed, "unknown delivery tag 1") // the tag belongs to another channel
			ch.Send(settle(d.Tag))
			ch.Refused(settle(d.Tag), amqp091.PreconditionFailed, "unknown delivery tag 1") // the tag was already used
			if kind == "ack" {
				c.Fill(q, "m")
			}
			ch.Get(q, true)
			ch.Refused(settle(1), amqp091.PreconditionFailed, "unknown delivery tag 1") // delivered in no-ack mode
			c.Fill(q, "m")
		}
	})
}

func TestTagZeroSettlesAllOnlyWithMultiple(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Ack(0, true)
		ch.Nack(0, true, true)
		ch.Quiet()
		c.Fill(q, "1", "2", "3")
		for range 3 {
			ch.MustGet(q)
		}
		ch.Nack(0, true, true)
		ch.ExpectDepth(q, 3)
		for range 3 {
			ch.MustGet(q)
		}
		ch.Ack(0, true)
		ch.Ack(0, true)
		ch.Leave()
		ch.Reopen()
		ch.ExpectDepth(q, 0)
		for _, settle := range settleMethods {
			ch.Refused(settle(0), amqp091.PreconditionFailed, "unknown delivery tag 0")
		}
	})
}

func TestMultipleWithUnknownTagSettlesNothing(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3")
		for range 3 {
			ch.MustGet(q)
		}
		ch.Ack(2, false)
		ch.Refused(&amqp091.BasicAck{DeliveryTag: 2, Multiple: true}, amqp091.PreconditionFailed, "unknown delivery tag 2")
		ch.ExpectDepth(q, 2) // messages 1 and 3 were requeued
		ch.MustGet(q)
		ch.Refused(&amqp091.BasicNack{DeliveryTag: 5, Multiple: true}, amqp091.PreconditionFailed, "unknown delivery tag 5")
		ch.ExpectDepth(q, 2)
	})
}

func TestRejectDiscardsOrDeadLetters(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3", "4")
		ch.Send(&amqp091.BasicReject{DeliveryTag: ch.MustGet(q).Tag})
		ch.Nack(ch.MustGet(q).Tag, false, false)
		ch.MustGet(q)
		ch.Nack(ch.MustGet(q).Tag, true, false)
		ch.Leave()
		ch.Reopen()
		ch.ExpectDepth(q, 0)
		// With a dead letter exchange, every rejected message is dead-lettered.
		dead := declareQueue(ch, "dead", nil)
		q = declareQueue(ch, "lettered", amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
		c.Fill(q, "1", "2", "3", "4")
		ch.Send(&amqp091.BasicReject{DeliveryTag: ch.MustGet(q).Tag})
		ch.MustGet(q)
		ch.MustGet(q)
		ch.Nack(ch.MustGet(q).Tag, true, false)
		ch.ExpectDepth(q, 0)
		ch.ExpectDepth(dead, 4)
		if got := ch.Drain(dead); !slices.Equal(got, []string{"1", "2", "3", "4"}) {
			t.Fatalf("got dead letters %q, want [1 2 3 4]", got)
		}
	})
}

func TestDeadLetterIsVisibleToNextRequest(t *testing.T) {
	if *against != "" {
		t.Skip("RabbitMQ does not guarantee this")
	}
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
		for range 20 {
			c.Fill(q, "m")
			ch.Send(&amqp091.BasicReject{DeliveryTag: ch.MustGet(q).Tag})
			if ch.Get(dead, true) == nil {
				t.Fatal("a basic.get directly after the reject did not find the dead letter")
			}
		}
	})
}

func TestRequeuePreservesOrder(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, q := range declareBothTypes(ch, "") {
			if *against != "" && q == name(t, "Q") {
				continue
			}
			c.Fill(q, "1", "2", "3", "4", "5")
			one, two, three := ch.MustGet(q), ch.MustGet(q), ch.MustGet(q)
			ch.Nack(two.Tag, false, true)
			ch.Send(&amqp091.BasicReject{DeliveryTag: one.Tag, Requeue: true})
			ch.Nack(three.Tag, false, true)
			ch.ExpectDepth(q, 5)
			if got := ch.Drain(q); !slices.Equal(got, []string{"1", "2", "3", "4", "5"}) {
				t.Errorf("queue %s: got %v, want [1 2 3 4 5]", q, got)
			}
		}
	})
}

func TestNackMultipleRequeuesUpToTag(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, q := range declareBothTypes(ch, "") {
			c.Fill(q, "1", "2", "3", "4", "5")
			ch.Consume(q, "t")
			got := ch.ExpectBodies("1", "2", "3", "4", "5")
			ch.Nack(got[3].Tag, true, true)
			ch.ExpectBodies("1", "2", "3", "4")
			ch.Leave()
			ch.Reopen()
			ch.ExpectDepth(q, 5)
		}
	})
}

func TestEveryRequeueSetsRedelivered(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, q := range declareBothTypes(ch, "") {
			c.Fill(q, "m")
			expect := func(want bool) uint64 {
				t.Helper()
				d := ch.MustGet(q)
				if d.Redelivered != want {
					t.Errorf("queue %s: got unexpected redelivered flag %v", q, d.Redelivered)
				}
				return d.Tag
			}
			ch.Nack(expect(false), false, true)
			ch.Send(&amqp091.BasicReject{DeliveryTag: expect(true), Requeue: true})
			expect(true)
			ch.Call(&amqp091.BasicRecover{Requeue: true})
			expect(true)
			ch.Leave()
			ch.Reopen()
			ch.ExpectDepth(q, 1)
			ch.Ack(expect(true), false)
		}
	})
}

func TestQuorumQueueCountsDeliveries(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Declare(amqptest.Quorum(name(t, "Q"))).Queue
		c.Channel(2).PutWith("", q, "m", amqp091.Properties{Headers: amqp091.Map{"a": "b"}, MessageID: "id"})
		ch.ExpectDepth(q, 1)
		count := func(d *amqptest.Delivery) string {
			v, found := d.Headers().Lookup("x-delivery-count")
			if !found {
				return "absent"
			}
			n, _ := v.Int()
			return fmt.Sprintf("%c%d", v.Tag, n)
		}
		if first := count(ch.MustGet(q)); first != "absent" && *against == "" {
			t.Fatalf("first delivery: got x-delivery-count %s, want absent", first)
		}
		for i, back := range []func(){
			func() { ch.Nack(1, false, true) },
			func() { ch.Send(&amqp091.BasicReject{DeliveryTag: 2, Requeue: true}) },
			func() { ch.Call(&amqp091.BasicRecover{Requeue: true}) },
			func() { ch.Leave(); ch.Reopen() },
		} {
			back()
			ch.ExpectDepth(q, 1)
			d := ch.MustGet(q)
			if got, want := count(d), fmt.Sprintf("l%d", i+1); got != want {
				t.Errorf("after %d requeues: got x-delivery-count %s", i+1, got)
			}
			if id, _ := d.Properties.Value(amqp091.PropertyMessageID); string(id) != "id" {
				t.Errorf("got message ID %q, want id", id)
			}
		}
		// Deliveries to a consumer carry x-delivery-count too, like those from basic.get.
		ch.Leave()
		ch.Reopen()
		ch.Consume(q, "t")
		if d := ch.Deliver(); count(d) != "l5" || !d.Redelivered {
			t.Errorf("got x-delivery-count %s, want l5 and the redelivered flag", count(d))
		}
	})
}

func TestRequeuedMessageReachesOtherConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		other := c.Channel(2)
		ch.Qos(1, false)
		other.Qos(1, false)
		ch.Consume(q, "a")
		c.Fill(q, "m")
		d := ch.Deliver()
		other.Consume(q, "b")
		ch.Nack(d.Tag, false, true)
		// Deliveries are round robin, so the other consumer gets the message within two rounds.
		for range 3 {
			e, code := c.Poll(amqptest.Patience)
			if e == nil || code != amqptest.Open || e.Method.ID() != amqp091.BasicDeliverID {
				t.Fatalf("got %v, %v; want a delivery", e, code)
			}
			if e.Channel == other.Number {
				return
			}
			ch.Nack(e.Method.(*amqp091.BasicDeliver).DeliveryTag, false, true)
		}
		t.Error("the other consumer never received the message")
	})
}

func TestCloseRequeuesUnackedMessages(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, watcher *amqptest.Channel) {
		for _, q := range declareBothTypes(watcher, "") {
			for _, end := range []func(*amqptest.Conn, *amqptest.Channel){
				func(_ *amqptest.Conn, ch *amqptest.Channel) { ch.Leave() },
				func(_ *amqptest.Conn, ch *amqptest.Channel) {
					ch.Send(&amqp091.QueueDeclare{Passive: true, Queue: name(t, "none")})
					ch.ReceiveClose(amqp091.NotFound, amqp091.QueueDeclareID, "") // never send close-ok
				},
				func(c *amqptest.Conn, _ *amqptest.Channel) { c.Close() },
				func(c *amqptest.Conn, _ *amqptest.Channel) { c.Cut() },
			} {
				c := dial(t)
				ch := c.Channel(1)
				c.Fill(q, "1", "2", "3", "4")
				ch.MustGet(q)
				ch.Consume(q, "t")
				ch.ExpectBodies("2", "3", "4")
				ch.Ack(2, false)
				end(c, ch)
				watcher.ExpectDepth(q, 3)
				if got := watcher.Drain(q); !slices.Equal(got, []string{"1", "3", "4"}) {
					t.Fatalf("queue %s: got %v, want [1 3 4]", q, got)
				}
			}
		}
	})
}

func TestRecoverRequeuesUnackedMessages(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3")
		ch.Consume(q, "t")
		got := ch.ExpectBodies("1", "2", "3")
		ch.Ack(got[1].Tag, false)
		_, early := ch.Pass(&amqp091.BasicRecover{Requeue: true})
		var again []*amqptest.Delivery
		for range 2 - len(early) {
			again = append(again, ch.Deliver())
		}
		for _, d := range again {
			if !d.Redelivered || d.Tag < 4 {
				t.Fatalf("%q has tag %d, redelivered %v", d.Text(), d.Tag, d.Redelivered)
			}
		}
		ch.Send(&amqp091.BasicRecoverAsync{Requeue: true})
		ch.ExpectBodies("1", "3")
		ch.Quiet()
		ch.Fatal(&amqp091.BasicRecover{}, amqp091.NotImplemented, "requeue=false")
		dial(t).Channel(1).Fatal(&amqp091.BasicRecoverAsync{}, amqp091.NotImplemented, "requeue=false")
	})
}

func TestRejectsInAnyOrderPreserveQueueOrder(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, q := range declareBothTypes(ch, "") {
			c.Fill(q, "a", "b", "c", "d")
			ch.Nack(ch.MustGet(q).Tag, false, true)
			again := ch.MustGet(q)
			if again.Text() != "a" || !again.Redelivered {
				t.Fatalf("got %q, redelivered %v; want a, true", again.Text(), again.Redelivered)
			}
			b, third := ch.MustGet(q), ch.MustGet(q)
			for _, d := range []*amqptest.Delivery{third, again, b} {
				ch.Send(&amqp091.BasicReject{DeliveryTag: d.Tag, Requeue: true})
			}
			ch.ExpectDepth(q, 4)
			if got := ch.Drain(q); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
				t.Errorf("queue %s: got %q, want [a b c d]", q, got)
			}
		}
	})
}

func TestSettleAllCoversOnlyUnackedDeliveries(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Ack(0, true)
		ch.Nack(0, true, true)
		c.Fill(q, "0", "1", "2", "3", "4")
		for range 5 {
			ch.MustGet(q)
		}
		ch.Ack(2, true)
		ch.Nack(0, true, true)
		ch.ExpectDepth(q, 3)
		ch.Call(&amqp091.TxSelect{})
		ch.Ack(0, true)
		ch.Call(&amqp091.TxCommit{})
		if got := ch.Drain(q); !slices.Equal(got, []string{"2", "3", "4"}) {
			t.Errorf("got %q, want [2 3 4]", got)
		}
	})
}

func TestCancelKeepsDeliveriesUnacked(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "0", "1", "2", "3")
		ch.Qos(2, false)
		ch.Consume(q, "t")
		first := ch.ExpectBodies("0", "1")[0]
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		ch.ExpectDepth(q, 2)
		ch.Ack(first.Tag, false)
		ch.Leave()
		ch.Reopen()
		for i, text := range []string{"1", "2", "3"} {
			if d := ch.MustGet(q); d.Text() != text || d.Redelivered != (i == 0) {
				t.Errorf("got %q, redelivered %v", d.Text(), d.Redelivered)
			}
		}
	})
}

// An ack overtakes queued requests, but must not cover a delivery that one of them requeues.
func TestMultipleAckSparesQueuedRequeue(t *testing.T) {
	for name, requeue := range map[string]amqp091.Method{
		"reject":  &amqp091.BasicReject{DeliveryTag: 1, Requeue: true},
		"nack":    &amqp091.BasicNack{DeliveryTag: 1, Multiple: true, Requeue: true},
		"recover": &amqp091.BasicRecoverAsync{Requeue: true},
	} {
		t.Run(name, func(t *testing.T) {
			beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
				c.Fill(ch.Queue("q"), "requeued", "other")
				ch.MustGet("q")
				ch.MustGet("q")
				ch.Send(&amqp091.QueueDeclare{Queue: "slow", Durable: true, NoWait: true}, requeue,
					&amqp091.BasicAck{Multiple: true})
				want := []string{"requeued"}
				if name == "recover" {
					want = append(want, "other")
				}
				if got := ch.Drain("q"); !slices.Equal(got, want) {
					t.Errorf("the queue holds %q, want %q", got, want)
				}
			})
		})
	}
}
