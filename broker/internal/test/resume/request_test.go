package resume

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// interruptedRequest is a request whose answer a leader change delays. Each has its own connection,
// and a queue and a fanout exchange that are named after it. The queue holds "1" and "2".
type interruptedRequest struct {
	prepare func(ch *amqptest.Channel, name string) // may be nil
	send    func(ch *amqptest.Channel, name string)
	// overtake, if set, is run by another client once the old leader has applied the request.
	// Applying the request a second time would undo it.
	overtake func(other *amqptest.Channel, name string)
	check    func(ch *amqptest.Channel, name string, overtaken bool)
}

func expectCount(ch *amqptest.Channel, got, want uint32) {
	ch.T.Helper()
	if got != want {
		ch.T.Errorf("the answer has the count %d, want %d", got, want)
	}
}

// expectRouted checks whether the exchange routes a message to the queue of the same name.
func expectRouted(ch *amqptest.Channel, name string, want bool) {
	ch.T.Helper()
	ch.PutMandatory(name, "", "probe")
	if _, returns := ch.Pass(&amqp091.BasicQos{}); (len(returns) == 0) != want {
		ch.T.Errorf("exchange %s returned %d messages; want routed to be %v", name, len(returns), want)
	}
}

// expectOnlyIf checks that a queue holds just the body if the condition is true, and else nothing.
func expectOnlyIf(ch *amqptest.Channel, queue, body string, condition bool) {
	ch.T.Helper()
	if condition {
		expectContents(ch, queue, body)
	} else {
		expectContents(ch, queue)
	}
}

func bindToItself(ch *amqptest.Channel, name string) { ch.Bind(name, name, "", nil) }

var interruptedRequests = map[string]interruptedRequest{
	"purge": {
		send:     func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.QueuePurge{Queue: q}) },
		overtake: func(other *amqptest.Channel, q string) { other.Fill(q, "later") },
		check: func(ch *amqptest.Channel, q string, overtaken bool) {
			expectCount(ch, ch.Expect(amqp091.QueuePurgeOkID).Method.(*amqp091.QueuePurgeOk).MessageCount, 2)
			expectOnlyIf(ch, q, "later", overtaken)
		},
	},
	"publish, purge, publish": {
		send: func(ch *amqptest.Channel, q string) {
			ch.Put("", q, "earlier")
			ch.Send(&amqp091.QueuePurge{Queue: q})
			ch.Put("", q, "later")
		},
		check: func(ch *amqptest.Channel, q string, _ bool) {
			expectCount(ch, ch.Expect(amqp091.QueuePurgeOkID).Method.(*amqp091.QueuePurgeOk).MessageCount, 3)
			expectContents(ch, q, "later")
		},
	},
	"delete queue": {
		send:     func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.QueueDelete{Queue: q}) },
		overtake: func(other *amqptest.Channel, q string) { other.Queue(q) },
		check: func(ch *amqptest.Channel, q string, overtaken bool) {
			expectCount(ch, ch.Expect(amqp091.QueueDeleteOkID).Method.(*amqp091.QueueDeleteOk).MessageCount, 2)
			if exists := ch.Exists(q); exists != overtaken {
				ch.T.Errorf("the queue's existence is %v, want %v", exists, overtaken)
			}
		},
	},
	"refused delete": {
		send:     func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.QueueDelete{Queue: q, IfEmpty: true}) },
		overtake: func(other *amqptest.Channel, q string) { other.Call(&amqp091.QueuePurge{Queue: q}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.QueueDeleteID, "queue '"+q+"' in vhost '/' not empty")
			ch.Reopen()
			ch.Look(q)
		},
	},
	"declare queue": {
		send:     func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.QueueDeclare{Queue: q + ".new", Durable: true}) },
		overtake: func(other *amqptest.Channel, q string) { other.Call(&amqp091.QueueDelete{Queue: q + ".new"}) },
		check: func(ch *amqptest.Channel, q string, overtaken bool) {
			ok := ch.Expect(amqp091.QueueDeclareOkID).Method.(*amqp091.QueueDeclareOk)
			if exists := ch.Exists(q + ".new"); ok.Queue != q+".new" || exists == overtaken {
				ch.T.Errorf("got the name %q and existence %v, want %q and %v", ok.Queue, exists, q+".new", !overtaken)
			}
		},
	},
	"declare existing queue": {
		send: func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.QueueDeclare{Queue: q, Durable: true}) },
		check: func(ch *amqptest.Channel, _ string, _ bool) {
			expectCount(ch, ch.Expect(amqp091.QueueDeclareOkID).Method.(*amqp091.QueueDeclareOk).MessageCount, 2)
		},
	},
	"declare exchange": {
		send: func(ch *amqptest.Channel, x string) {
			ch.Send(&amqp091.ExchangeDeclare{Exchange: x + ".new", Type: "direct", Durable: true})
		},
		overtake: func(other *amqptest.Channel, x string) {
			other.Call(&amqp091.ExchangeDelete{Exchange: x + ".new"})
			other.Exchange(x+".new", "topic") // a repeated declare would be refused
		},
		check: func(ch *amqptest.Channel, x string, _ bool) {
			ch.Expect(amqp091.ExchangeDeclareOkID)
			ch.Call(&amqp091.ExchangeDeclare{Exchange: x + ".new", Passive: true})
		},
	},
	"delete exchange": {
		send:     func(ch *amqptest.Channel, x string) { ch.Send(&amqp091.ExchangeDelete{Exchange: x}) },
		overtake: func(other *amqptest.Channel, x string) { other.Exchange(x, "fanout") },
		check: func(ch *amqptest.Channel, x string, overtaken bool) {
			ch.Expect(amqp091.ExchangeDeleteOkID)
			if passive := (&amqp091.ExchangeDeclare{Exchange: x, Passive: true}); overtaken {
				ch.Call(passive)
			} else {
				ch.Refused(passive, amqp091.NotFound, "")
			}
		},
	},
	"bind": {
		send: func(ch *amqptest.Channel, n string) {
			ch.Send(&amqp091.QueueBind{Queue: n, Exchange: n, RoutingKey: "k"})
		},
		overtake: func(other *amqptest.Channel, n string) {
			other.Call(&amqp091.QueueUnbind{Queue: n, Exchange: n, RoutingKey: "k"})
		},
		check: func(ch *amqptest.Channel, n string, overtaken bool) {
			ch.Expect(amqp091.QueueBindOkID)
			expectRouted(ch, n, !overtaken)
		},
	},
	"unbind": {
		prepare:  bindToItself,
		send:     func(ch *amqptest.Channel, n string) { ch.Send(&amqp091.QueueUnbind{Queue: n, Exchange: n}) },
		overtake: bindToItself,
		check: func(ch *amqptest.Channel, n string, overtaken bool) {
			ch.Expect(amqp091.QueueUnbindOkID)
			expectRouted(ch, n, overtaken)
		},
	},
	"get": {
		send: func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.BasicGet{Queue: q}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			e := ch.Expect(amqp091.BasicGetOkID)
			if tag := e.Method.(*amqp091.BasicGetOk).DeliveryTag; tag != 1 || string(e.Body) != "1" {
				ch.T.Errorf("got %q with tag %d, want the first message with tag 1", e.Body, tag)
			}
			ch.Ack(1, false)
			expectContents(ch, q, "2")
		},
	},
	"get without ack": {
		send: func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.BasicGet{Queue: q, NoAck: true}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			if e := ch.Expect(amqp091.BasicGetOkID); string(e.Body) != "1" {
				ch.T.Errorf("got %q, want the first message", e.Body)
			}
			expectContents(ch, q, "2")
		},
	},
	"consume": {
		send: func(ch *amqptest.Channel, q string) { ch.Send(&amqp091.BasicConsume{Queue: q, Exclusive: true}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			tag := ch.Expect(amqp091.BasicConsumeOkID).Method.(*amqp091.BasicConsumeOk).ConsumerTag
			if last := ch.ExpectBodies("1", "2")[1]; last.Consumer != tag || last.Tag != 2 {
				ch.T.Errorf("got delivery %d for consumer %q, want 2 for %q", last.Tag, last.Consumer, tag)
			}
			expectCount(ch, ch.Look(q).ConsumerCount, 1)
		},
	},
	"cancel": {
		prepare: func(ch *amqptest.Channel, q string) { ch.Consume(q, "c"); ch.ExpectBodies("1", "2") },
		send:    func(ch *amqptest.Channel, _ string) { ch.Send(&amqp091.BasicCancel{ConsumerTag: "c"}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			ch.Expect(amqp091.BasicCancelOkID)
			expectCount(ch, ch.Look(q).ConsumerCount, 0)
			ch.Nack(2, false, true)
			expectContents(ch, q, "2")
		},
	},
	"recover": {
		prepare: func(ch *amqptest.Channel, q string) { ch.MustGet(q) },
		send:    func(ch *amqptest.Channel, _ string) { ch.Send(&amqp091.BasicRecover{Requeue: true}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			ch.Expect(amqp091.BasicRecoverOkID)
			expectContents(ch, q, "1", "2")
		},
	},
	"open channel": {
		send: func(ch *amqptest.Channel, _ string) { ch.Conn.Send(2, &amqp091.ChannelOpen{}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			ch.Conn.Expect(2, amqp091.ChannelOpenOkID)
			ch.Conn.Send(2, &amqp091.BasicGet{Queue: q})
			ch.Conn.Expect(2, amqp091.BasicGetOkID)
		},
	},
	"close channel": {
		prepare: func(ch *amqptest.Channel, q string) { ch.MustGet(q); ch.MustGet(q) },
		send:    func(ch *amqptest.Channel, _ string) { ch.Ack(1, false); ch.Send(&amqp091.ChannelClose{ReplyCode: 200}) },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			ch.Expect(amqp091.ChannelCloseOkID)
			ch.Reopen()
			expectContents(ch, q, "2")
		},
	},
	"commit": {
		prepare: func(ch *amqptest.Channel, q string) {
			ch.MustGet(q)
			ch.Call(&amqp091.TxSelect{})
			ch.Ack(1, false)
			ch.PutMandatory("", q, "3")
			ch.PutMandatory("", q+".missing", "returned")
			ch.Put("", q, "4")
			ch.Quiet()
		},
		send:     func(ch *amqptest.Channel, _ string) { ch.Send(&amqp091.TxCommit{}) },
		overtake: func(other *amqptest.Channel, q string) { other.Queue(q + ".missing") },
		check: func(ch *amqptest.Channel, q string, _ bool) {
			if e := ch.Expect(amqp091.BasicReturnID); string(e.Body) != "returned" {
				ch.T.Errorf("got %q back, want the unroutable message", e.Body)
			}
			ch.Expect(amqp091.TxCommitOkID)
			ch.Leave() // would requeue the first message if the commit had not acknowledged it
			ch.Reopen()
			expectContents(ch, q, "2", "3", "4")
		},
	},
}

// reporter prefixes failures with the name of the request, as subtests cannot run in virtual time.
type reporter struct {
	testing.TB
	name string
}

func (r reporter) Errorf(format string, args ...any) {
	r.TB.Helper()
	r.TB.Errorf(r.name+": "+format, args...)
}

func (r reporter) Fatalf(format string, args ...any) {
	r.TB.Helper()
	r.TB.Fatalf(r.name+": "+format, args...)
}

func TestInterruptedRequestsTakeEffectOnce(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		channels, other := map[string]*amqptest.Channel{}, c.connectTo(oldLeader)
		for name := range interruptedRequests {
			ch := c.connect()
			ch.T, channels[name] = reporter{t, name}, ch
			ch.Queue(name)
			ch.Exchange(name, "fanout")
		}
		for name, r := range interruptedRequests {
			channels[name].Fill(name, "1", "2")
			if r.prepare != nil {
				r.prepare(channels[name], name)
			}
		}
		c.interrupt(i, func() {
			for name, r := range interruptedRequests {
				r.send(channels[name], name)
			}
		}, func() {
			for name, r := range interruptedRequests {
				if r.overtake != nil && i.applied {
					r.overtake(other, name)
				}
			}
		})
		for name, r := range interruptedRequests {
			r.check(channels[name], name, i.applied)
			channels[name].Quiet()
		}
	})
}

func TestInterruptedDeclareGeneratesOneQueue(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		ch := c.connect()
		c.interrupt(i, func() { ch.Send(&amqp091.QueueDeclare{Exclusive: true}) })
		name := ch.Expect(amqp091.QueueDeclareOkID).Method.(*amqp091.QueueDeclareOk).Queue
		ch.Fill(name, "m")
		s := c.operate()
		defer s.Close()
		if queues := s.QueuesOf(s.Vhost); len(queues) != 1 || queues[0].Name != name {
			t.Errorf("got the queues %+v, want only %s", queues, name)
		}
	})
}
