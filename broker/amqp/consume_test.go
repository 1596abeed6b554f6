package amqp_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestConsumeAndGetRequireExistingQueue(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		none := name(t, "none")
		ch.Refused(&amqp091.BasicConsume{Queue: none}, amqp091.NotFound, "no queue '"+none+"' in vhost '/'")
		ch.Refused(&amqp091.BasicGet{Queue: none}, amqp091.NotFound, "no queue '"+none+"' in vhost '/'")
	})
}

var generatedTag = regexp.MustCompile(`^amq\.ctag-[A-Za-z0-9_-]{22}$`)

func TestEmptyConsumerTagIsGenerated(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		a, b := ch.Consume(q, ""), ch.Consume(q, "")
		if !generatedTag.MatchString(a) || !generatedTag.MatchString(b) || a == b {
			t.Fatalf("got tags %q and %q, want two distinct generated tags", a, b)
		}
	})
}

func TestDuplicateConsumerTagIsFatal(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Consume(q, "t")
		c.Channel(2).Consume(q, "t")
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		ch.Consume(q, "t")
		ch.Fatal(&amqp091.BasicConsume{Queue: name(t, "none"), ConsumerTag: "t"}, amqp091.NotAllowed, "attempt to reuse consumer tag 't'")
	})
}

func TestConsumeOkPrecedesDeliveries(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b", "c")
		for i := range 20 {
			tag := fmt.Sprint(i)
			ch.Consume(q, tag)
			ch.ExpectBodies("a", "b", "c")
			ch.Pass(&amqp091.BasicCancel{ConsumerTag: tag})
			ch.Nack(0, true, true)
			ch.Pass(&amqp091.BasicRecover{Requeue: true})
			ch.ExpectDepth(q, 3)
		}
	})
}

func TestExclusiveConsumerExcludesOthers(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		other := c.Channel(2)
		for _, m := range []*amqp091.QueueDeclare{{Queue: name(t, "K"), Durable: true}, amqptest.Quorum(name(t, "Q"))} {
			if *against != "" && m.Arguments != nil {
				continue
			}
			q := ch.Declare(m).Queue
			text := "queue '" + q + "' in vhost '/' in exclusive use"
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "e", Exclusive: true})
			other.Refused(&amqp091.BasicConsume{Queue: q}, amqp091.AccessRefused, text)
			other.Refused(&amqp091.BasicConsume{Queue: q, Exclusive: true}, amqp091.AccessRefused, text)
			other.Get(q, true) // basic.get is still allowed
			ch.Call(&amqp091.BasicCancel{ConsumerTag: "e"})
			other.Consume(q, "t")
			ch.Refused(&amqp091.BasicConsume{Queue: q, Exclusive: true}, amqp091.AccessRefused, text)
			other.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		}
	})
}

var singleActive = amqp091.Map{"x-single-active-consumer": true}

func TestSingleActiveQueueRejectsExclusiveConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Arguments: table(t, singleActive)})
		ch.Refused(&amqp091.BasicConsume{Queue: q, Exclusive: true}, amqp091.AccessRefused, "queue '"+q+"' in vhost '/' in exclusive use")
	})
}

func TestCancelOfUnknownTagSucceeds(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		if ok := ch.Call(&amqp091.BasicCancel{ConsumerTag: "none"}).(*amqp091.BasicCancelOk); ok.ConsumerTag != "none" {
			t.Fatalf("%+v", ok)
		}
		ch.Send(&amqp091.BasicCancel{ConsumerTag: "none", NoWait: true})
		ch.Quiet()
	})
}

func TestNoDeliveryFollowsCancelOk(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a")
		ch.Consume(q, "t")
		d := ch.Deliver()
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		c.Fill(q, "b", "c")
		ch.Quiet()
		ch.ExpectDepth(q, 2)
		ch.Ack(d.Tag, false)
		ch.Leave()
		ch.Reopen()
		if got := ch.Drain(q); !slices.Equal(got, []string{"b", "c"}) {
			t.Fatalf("got %v, want [b c]", got)
		}
	})
}

func TestQueueDeleteNotifiesConsumers(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Consume(q, "t")
		c.Channel(2).Call(&amqp091.QueueDelete{Queue: q})
		if m := ch.Expect(amqp091.BasicCancelID).Method.(*amqp091.BasicCancel); m.ConsumerTag != "t" || !m.NoWait {
			t.Fatalf("%+v", m)
		}
		ch.Queue(q)
		ch.Consume(q, "t")
		c.Fill(q, "a")
		ch.ExpectBodies("a")
		// The broker also answers a basic.cancel for a consumer that it has already cancelled.
		c.Channel(3).Call(&amqp091.QueueDelete{Queue: q})
		ch.Expect(amqp091.BasicCancelID)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
	})
}

func TestCancelOkFromClientIsFatal(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Fatal(&amqp091.BasicCancelOk{ConsumerTag: "t"}, amqp091.CommandInvalid, "unimplemented method")
	})
}

func TestConsumerPriorityMustBeInteger(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Refused(&amqp091.BasicConsume{Queue: q, Arguments: table(t, amqp091.Map{"x-priority": "1"})}, amqp091.PreconditionFailed,
			"invalid arg 'x-priority' for queue '"+q+"' in vhost '/': \"expected integer, got longstr\"")
		for i, priority := range []any{int32(-5), int64(10), uint8(3), int8(-1), int16(7)} {
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: fmt.Sprint(i), Arguments: table(t, amqp091.Map{"x-priority": priority, "unknown": "ignored"})})
		}
	})
}

func TestHigherPriorityConsumerIsServedFirst(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, low *amqptest.Channel) {
		high := c.Channel(2)
		q := low.Queue(name(t, "q"))
		low.Qos(100, false)
		high.Qos(3, false)
		low.Consume(q, "low")
		high.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "high", Arguments: table(t, amqp091.Map{"x-priority": int32(5)})})
		c.Fill(q, "1", "2", "3", "4", "5")
		got := high.ExpectBodies("1", "2", "3")
		low.ExpectBodies("4", "5")
		high.Ack(got[2].Tag, true)
		high.Pass(&amqp091.BasicRecover{Requeue: true}) // recover-ok means that the acks are applied
		c.Fill(q, "6", "7")
		high.ExpectBodies("6", "7")
		low.Quiet()
	})
}

func TestConsumersAreServedRoundRobin(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		tags := []string{"a", "b", "c"}
		for _, tag := range tags {
			ch.Consume(q, tag)
		}
		c.Fill(q, "0", "1", "2", "3", "4", "5", "6", "7", "8")
		var order []string
		for range 9 {
			order = append(order, ch.Deliver().Consumer)
		}
		for i := 3; i < 9; i++ {
			if order[i] != order[i-3] || order[0] == order[1] || order[1] == order[2] || order[0] == order[2] {
				t.Fatalf("got consumer order %v, want round robin", order)
			}
		}
	})
}

func TestNoLocalIsIgnored(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, NoLocal: true})
		ch.Put("", q, "m")
		ch.ExpectBodies("m")
	})
}

func TestLostConsumersMessagesAreRedelivered(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b")
		for _, lose := range []func(*amqptest.Conn, *amqptest.Channel){
			func(lost *amqptest.Conn, _ *amqptest.Channel) { lost.Cut() },
			func(lost *amqptest.Conn, _ *amqptest.Channel) { lost.Close() },
			func(_ *amqptest.Conn, in *amqptest.Channel) { in.Leave() },
			func(_ *amqptest.Conn, in *amqptest.Channel) {
				in.Refused(&amqp091.BasicAck{DeliveryTag: 99}, amqp091.PreconditionFailed, "unknown delivery tag 99")
			},
		} {
			lost := dial(t)
			in := lost.Channel(1)
			in.Consume(q, "first")
			in.ExpectBodies("a", "b")
			ch.Consume(q, "second")
			lose(lost, in)
			for _, d := range ch.ExpectBodies("a", "b") {
				if !d.Redelivered {
					t.Fatal("the message is not marked as redelivered")
				}
			}
			ch.Call(&amqp091.BasicCancel{ConsumerTag: "second"})
			ch.Call(&amqp091.BasicRecover{Requeue: true})
		}
	})
}

// When x-consumer-timeout expires, the message is requeued and the channel closes, whatever the
// client's capabilities.
func TestAckTimeoutRequeuesMessage(t *testing.T) {
	t.Parallel()
	eachWithNode(t, map[string]amqp091.Map{"told": amqptest.Everything, "old": amqptest.Nothing}, func(t *testing.T, capabilities amqp091.Map) {
		c := dialWith(t, amqptest.Options{Capabilities: capabilities})
		ch := c.Channel(1)
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "a", "b")
		ch.Qos(1, false)
		began := time.Now()
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t", Arguments: table(t, amqp091.Map{"x-consumer-timeout": int32(1000)})})
		ch.ExpectBodies("a")
		ch.ExpectClose(amqp091.PreconditionFailed, 0, "delivery acknowledgement on channel 1 timed out. Timeout value used: 1000 ms. "+
			"This timeout value can be configured, see consumers doc guide to learn more")
		ch.Reopen()
		if d := time.Since(began); d < 900*time.Millisecond {
			t.Fatalf("the consumer timed out too early, after %v", d)
		}
		if d := ch.MustGet(q); d.Text() != "a" || !d.Redelivered {
			t.Fatalf("got %q, redelivered %v", d.Text(), d.Redelivered)
		}
	})
}

func TestGetReturnsMessagesAndRemainingCount(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		if ch.Get(q, false) != nil {
			t.Fatal("got a message from an empty queue")
		}
		c.Fill(q, "a", "b", "c")
		for i, text := range []string{"a", "b", "c"} {
			if d := ch.MustGet(q); d.Text() != text || d.Left != uint32(2-i) || d.Exchange != "" || d.Key != q || d.Redelivered {
				t.Fatalf("got %q, %d left, exchange %q, key %q", d.Text(), d.Left, d.Exchange, d.Key)
			}
		}
		if ch.Get(q, false) != nil {
			t.Fatal("got a message from an empty queue")
		}
	})
}

func TestSingleActiveConsumerFailsOverInOrder(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, watcher *amqptest.Channel) {
		q := name(t, "q")
		watcher.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, singleActive)})
		var conns []*amqptest.Conn
		var channels []*amqptest.Channel
		for i := range 4 {
			conns = append(conns, dial(t))
			channels = append(channels, conns[i].Channel(1))
			channels[i].ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t", NoAck: true})
		}
		for i, leave := range []func(){
			func() { channels[0].Call(&amqp091.BasicCancel{ConsumerTag: "t"}) },
			func() { channels[1].Leave() },
			func() { conns[2].Cut() },
			func() {},
		} {
			for _, text := range []string{"1", "2", "3"} {
				watcher.Put("", q, text)
			}
			channels[i].ExpectBodies("1", "2", "3")
			for _, other := range channels[i+1:] {
				other.Quiet()
			}
			leave()
			watcher.ExpectConsumers(q, uint32(3-min(i, 2)))
		}
	})
}

func TestHigherPriorityConsumerBecomesActiveAfterAcks(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, old *amqptest.Channel) {
		newcomer := c.Channel(2)
		q := name(t, "q")
		old.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, singleActive)})
		c.Fill(q, "1", "2", "3")
		old.Qos(2, false)
		old.Consume(q, "old")
		got := old.ExpectBodies("1", "2")
		newcomer.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "new", Arguments: table(t, amqp091.Map{"x-priority": int32(1)})})
		old.Ack(got[0].Tag, false)
		old.Quiet()
		newcomer.Quiet()
		old.Ack(got[1].Tag, false)
		newcomer.ExpectBodies("3")
		c.Fill(q, "4")
		newcomer.ExpectBodies("4")
		old.Quiet()
	})
}

func TestSingleActiveQuorumQueueRejectsGet(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		k, q := name(t, "K"), name(t, "Q")
		ch.Declare(&amqp091.QueueDeclare{Queue: k, Arguments: table(t, singleActive)})
		c.Fill(k, "a")
		ch.MustGet(k)
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Durable: true, Arguments: table(t, amqp091.Map{"x-queue-type": "quorum", "x-single-active-consumer": true})})
		ch.Refused(&amqp091.BasicGet{Queue: q}, amqp091.ResourceLocked,
			"cannot obtain access to locked queue '"+q+"' in vhost '/'. basic.get operations are not supported by quorum queues with single active consumer")
	})
}

// If a client disconnects with basic.get requests pending, its unacknowledged messages are requeued
// without waiting for the cleanup timeout.
func TestDisconnectDuringGetRequeuesPromptly(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, connect func() *amqptest.Conn) {
		c := connect()
		c.Open(amqptest.Options{})
		ch := c.Channel(1)
		q := ch.Queue("q")
		for range 20 {
			began := time.Now()
			holder := connect()
			holder.Open(amqptest.Options{})
			lost := holder.Channel(1)
			lost.Put("", q, "held")
			lost.MustGet(q)
			lost.Send(&amqp091.BasicGet{Queue: q}, &amqp091.BasicGet{Queue: q})
			holder.Cut()
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t", NoAck: true})
			ch.ExpectBodies("held")
			ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
			// The 9 s limit is just below the broker's 10 s timeout for cleaning up a closed
			// connection, after which the message would be requeued anyway.
			if took := time.Since(began); took > 9*time.Second {
				t.Fatalf("requeueing the message took %v", took)
			}
		}
	})
}
