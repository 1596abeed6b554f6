package amqp_test

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestExclusiveFlagMustMatch(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, e := ch.Queue(name(t, "q")), name(t, "e")
		ch.Refused(&amqp091.QueueDeclare{Queue: q, Durable: true, Exclusive: true}, amqp091.ResourceLocked, lockedText(q))
		ch.Declare(&amqp091.QueueDeclare{Queue: e, Exclusive: true})
		ch.Refused(&amqp091.QueueDeclare{Queue: e}, amqp091.ResourceLocked, lockedText(e))
		ch.Declare(&amqp091.QueueDeclare{Queue: e, Exclusive: true})
	})
}

func TestExclusiveQueueLocksOutOthers(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true})
		other := dial(t).Channel(1)
		for _, m := range []amqp091.Method{&amqp091.QueueDeclare{Queue: q, Exclusive: true}, &amqp091.QueueDeclare{Queue: q}, &amqp091.QueueDeclare{Queue: q, Passive: true},
			&amqp091.BasicConsume{Queue: q}, &amqp091.BasicGet{Queue: q}, &amqp091.QueuePurge{Queue: q}, &amqp091.QueueDelete{Queue: q}, &amqp091.QueueBind{Queue: q, Exchange: "amq.direct"}} {
			other.Refused(m, amqp091.ResourceLocked, lockedText(q))
		}
		other.Call(&amqp091.QueueUnbind{Queue: q, Exchange: "amq.direct"}) // another connection may still unbind an exclusive queue
		// Any channel of the owning connection has access.
		c.Channel(2).Look(q)
	})
}

func TestAnyClientCanPublishToExclusiveQueue(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true})
		ch.Bind(q, "amq.direct", q, nil)
		other := dial(t).Channel(1)
		other.Confirm()
		other.PutMandatory("", q, "a")
		other.PutMandatory("amq.direct", q, "b")
		if returned := other.Settled(1, 2); len(returned) > 0 {
			t.Fatal("a routed message was returned")
		}
		if got := ch.Drain(q); len(got) != 2 {
			t.Fatal(got)
		}
	})
}

func TestExclusiveQueueIgnoresDurableFlag(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true, Durable: true})
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true})
		ch.Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true, Durable: true})
	})
}

func TestDisconnectDeletesExclusiveQueue(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := name(t, "q")
		c := dial(t)
		c.Channel(1).Declare(&amqp091.QueueDeclare{Queue: q, Exclusive: true})
		c.Cut()
		ch.ExpectGone(q)
		ch.Queue(q)
	})
}

func TestExclusiveQueueOutlivesItsChannel(t *testing.T) {
	withNode(t, func(t *testing.T) {
		other := dial(t).Channel(1)
		e := name(t, "e")
		for _, leave := range []func(*amqptest.Conn){(*amqptest.Conn).Close, (*amqptest.Conn).Cut} {
			c := dial(t)
			ch := c.Channel(1)
			ch.Declare(&amqp091.QueueDeclare{Queue: e, Exclusive: true})
			ch.Leave()
			other.Refused(&amqp091.QueueDeclare{Queue: e, Passive: true}, amqp091.ResourceLocked, lockedText(e))
			leave(c)
			other.ExpectGone(e)
		}
	})
}

func TestExclusiveSubscriberCanReconnectRepeatedly(t *testing.T) {
	withNode(t, func(t *testing.T) {
		x := name(t, "x")
		for i := range 20 {
			c := dial(t)
			ch := c.Channel(1)
			ch.Exchange(x, "topic")
			q := ch.Declare(&amqp091.QueueDeclare{Exclusive: true}).Queue
			ch.Bind(q, x, "kern.*", nil)
			ch.Consume(q, "")
			ch.Put(x, "kern.critical", "m")
			ch.ExpectBodies("m")
			if i%2 == 0 {
				c.Close()
			} else {
				c.Cut()
			}
		}
	})
}

func TestAutoDeleteQueueIsDeletedWithLastConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		auto := func(suffix string) string {
			return ch.Declare(&amqp091.QueueDeclare{Queue: name(t, suffix), AutoDelete: true}).Queue
		}
		unused, got, cancelled, cut, left := auto("unused"), auto("got"), auto("cancelled"), auto("cut"), auto("left")
		ch.Get(got, true)
		ch.Consume(cancelled, "a")
		ch.Consume(cancelled, "b")
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "a"})
		ch.Look(cancelled)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "b"})
		ch.ExpectGone(cancelled)
		c := dial(t)
		c.Channel(1).Consume(cut, "")
		c.Cut()
		ch.ExpectGone(cut)
		c = dial(t)
		in := c.Channel(1)
		in.Consume(left, "")
		in.Leave()
		ch.ExpectGone(left)
		ch.Look(unused)
		ch.Look(got)
	})
}

// When a consumer subscribes to an auto-delete queue just as its last consumer leaves, it either
// receives messages, is cancelled or gets a 404. It is never silently attached to a deleted queue.
func TestConsumeRacingAutoDeleteGetsClearResult(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, leaving *amqptest.Channel) {
		c := dial(t)
		coming := c.Channel(1)
		for i := range 40 {
			q := fmt.Sprintf("%s.%d", name(t, "q"), i)
			leaving.Declare(&amqp091.QueueDeclare{Queue: q, AutoDelete: true})
			leaving.Consume(q, "t")
			leaving.Send(&amqp091.BasicCancel{ConsumerTag: "t"})
			coming.Send(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t"})
			leaving.Expect(amqp091.BasicCancelOkID)
			switch e := coming.Next(); m := e.Method.(type) {
			case *amqp091.BasicConsumeOk:
				leaving.Put("", q, "m")
				e := coming.Next()
				if e.Method.ID() == amqp091.BasicCancelID { // the queue was deleted, and the consumer was told
					break
				}
				if e.Method.ID() != amqp091.BasicDeliverID {
					t.Fatal(amqptest.Describe(e.Method))
				}
				coming.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
				leaving.ExpectGone(q)
			case *amqp091.ChannelClose:
				if m.ReplyCode != 404 {
					t.Fatal(amqptest.Describe(m))
				}
				coming.Send(&amqp091.ChannelCloseOk{})
				coming.Reopen()
				leaving.ExpectGone(q)
			default:
				t.Fatal(amqptest.Describe(m))
			}
		}
	})
}
