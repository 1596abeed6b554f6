package amqp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestPublishToMissingExchangeClosesChannel(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q, none := ch.Queue(name(t, "q")), name(t, "none")
		ch.Confirm()
		for range 20 {
			ch.Put("", q, "m")
		}
		ch.Put(none, "k", "lost")
		ch.Put("", q, "too late")
		var confirmed uint64
		for _, e := range ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "no exchange '"+none+"' in vhost '/'") {
			ack, ok := e.Method.(*amqp091.BasicAck)
			switch {
			case !ok || ack.DeliveryTag > 20:
				t.Fatalf("got %s", amqptest.Describe(e.Method))
			case ack.Multiple:
				confirmed = ack.DeliveryTag
			default:
				confirmed++
			}
		}
		if confirmed != 20 {
			t.Fatalf("%d of 20 publishes were confirmed before the channel closed", confirmed)
		}
		ch.Reopen()
		ch.ExpectDepth(q, 20)
	})
}

func TestInternalExchangeRejectsDirectPublish(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x, y, q := name(t, "x"), ch.Exchange(name(t, "y"), "fanout"), ch.Queue(name(t, "q"))
		ch.Call(&amqp091.ExchangeDeclare{Exchange: x, Type: "fanout", Internal: true})
		ch.BindExchange(x, y, "")
		ch.Bind(q, x, "", nil)
		ch.Put(y, "", "through")
		ch.ExpectDepth(q, 1)
		ch.Put(x, "k", "refused")
		ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, "cannot publish to internal exchange '"+x+"' in vhost '/'")
	})
}

func TestImmediateFlagIsNotImplemented(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		ch.PutMethod(&amqp091.BasicPublish{RoutingKey: []byte("q"), Immediate: true}, "m", amqp091.Properties{})
		c.ExpectClose(amqp091.NotImplemented, amqp091.BasicPublishID, "immediate=true")
	})
}

func TestUnroutableMandatoryIsReturned(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		large := strings.Repeat("0123456789", 40_000)
		for _, confirm := range []bool{false, true} {
			if confirm {
				ch.Confirm()
			}
			p := amqp091.Properties{MessageID: "m1", Headers: amqp091.Map{"a": "b", "BCC": []any{"nowhere"}}}
			for _, text := range []string{"small", "", large} {
				ch.PutMethod(&amqp091.BasicPublish{Exchange: []byte("amq.direct"), RoutingKey: []byte("nowhere"), Mandatory: true}, text, p)
				e := ch.Expect(amqp091.BasicReturnID)
				m := e.Method.(*amqp091.BasicReturn)
				if m.ReplyCode != 312 || m.ReplyText != "NO_ROUTE" || m.Exchange != "amq.direct" || m.RoutingKey != "nowhere" || string(e.Body) != text {
					t.Fatalf("got unexpected return %+v with %d bytes", m, len(e.Body))
				}
				if id, _ := e.Properties.Value(amqp091.PropertyMessageID); string(id) != "m1" {
					t.Fatalf("got message ID %q, want m1", id)
				}
				headers := e.Properties.Headers()
				if _, found := headers.Lookup("BCC"); found {
					t.Fatal("the BCC header was returned")
				}
				if _, found := headers.Lookup("a"); !found {
					t.Fatal("a header was lost")
				}
				if confirm {
					ch.Expect(amqp091.BasicAckID)
				}
			}
			ch.PutMandatory("", q, "routed")
			if confirm {
				ch.Settled(4, 4)
			}
		}
		ch.ExpectDepth(q, 2)
		ch.Quiet()
	})
}

func TestReturnPrecedesLaterReplies(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		transactional := c.Channel(2)
		next := func() amqp091.MethodID {
			for {
				if id := ch.Next().Method.ID(); id != amqp091.BasicAckID { // confirms may arrive at any point
					return id
				}
			}
		}
		for range 20 {
			for _, m := range []amqp091.Method{&amqp091.ConfirmSelect{}, &amqp091.BasicQos{PrefetchCount: 1}, &amqp091.ChannelFlow{Active: true},
				&amqp091.AccessRequest{}, &amqp091.QueueDeclare{Queue: q, Passive: true}, &amqp091.ExchangeDeclare{Exchange: "amq.direct", Passive: true},
				&amqp091.BasicConsume{Queue: q, ConsumerTag: "t"}, &amqp091.BasicCancel{ConsumerTag: "t"}, &amqp091.QueuePurge{Queue: q},
				&amqp091.BasicRecover{Requeue: true}} {
				ch.PutMandatory("", name(t, "missing"), "m")
				ch.Send(m)
				if first, second := next(), next(); first != amqp091.BasicReturnID || second != m.ID()+1 {
					t.Fatalf("got %s and %s, want basic.return and the reply to %s", first, second, m.ID())
				}
			}
		}
		transactional.PutMandatory("", name(t, "missing"), "m")
		transactional.Send(&amqp091.TxSelect{})
		transactional.Expect(amqp091.BasicReturnID)
		transactional.Expect(amqp091.TxSelectOkID)
	})
}

func TestUnroutablePublishIsConfirmed(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Confirm()
		ch.Put("", name(t, "none"), "m")
		ch.Put("amq.topic", name(t, "none"), "m")
		if others := ch.Settled(1, 2); len(others) > 0 {
			t.Fatal(others)
		}
	})
}

func TestUserIDMustMatchLogin(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.PutWith("", q, "m", amqp091.Properties{UserID: "guest"})
		ch.ExpectDepth(q, 1)
		ch.PutWith("", q, "m", amqp091.Properties{UserID: "bob"})
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, "user_id property set to 'bob' but authenticated user was 'guest'")
		ch.Reopen()
		ch.ExpectDepth(q, 1)
	})
}

func TestExpirationIsValidated(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		for i, good := range []string{"60000", "+60000", "315360000000", "0060000"} {
			ch.PutWith("", q, "m", amqp091.Properties{Expiration: good})
			ch.ExpectDepth(q, uint32(i+1))
		}
		for bad, reason := range map[string]string{"abc": "no_integer", "-1": "{value_negative,-1}", "315360000001": "{value_too_large,315360000001}",
			"1.5": `{leftover_string,".5"}`, "10 ": `{leftover_string," "}`, " 5": "no_integer", "12x": `{leftover_string,"x"}`, "1e3": `{leftover_string,"e3"}`} {
			ch.PutWith("", q, "m", amqp091.Properties{Expiration: bad})
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, "invalid expiration '"+bad+"': "+reason)
			ch.Reopen()
		}
		// An empty expiration is invalid, unlike an absent one.
		ch.Raw(ch.Message(nil, toQueue(q), []byte{0x01, 0x00, 0}, []byte("m")))
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, "invalid expiration '': no_integer")
	})
}

func TestCCAndBCCRouteToExtraKeys(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		a, b, bcc := ch.Queue(name(t, "a")), ch.Queue(name(t, "b")), ch.Queue(name(t, "bcc"))
		ch.Bind(a, "amq.direct", b, nil) // a second route to the same queue
		ch.Confirm()
		ch.PutWith("", a, "m", amqp091.Properties{Headers: amqp091.Map{"CC": []any{b, a, int32(5)}, "BCC": []any{bcc}, "x": "y"}})
		ch.PutWith("amq.direct", a, "direct", amqp091.Properties{Headers: amqp091.Map{"CC": []any{b, b}}})
		ch.Settled(1, 2)
		if got := ch.Drain(b); !slices.Equal(got, []string{"m"}) {
			t.Errorf("CC queue: got %v, want [m]", got)
		}
		first, second := ch.MustGet(a), ch.MustGet(a)
		if first.Text() != "m" || second.Text() != "direct" || ch.Get(a, true) != nil {
			t.Errorf("routing key's queue: got %q, %q; want exactly m, direct", first.Text(), second.Text())
		}
		blind := ch.MustGet(bcc)
		for _, d := range []*amqptest.Delivery{first, blind} {
			headers := d.Headers()
			_, cc := headers.Lookup("CC")
			_, hidden := headers.Lookup("BCC")
			_, other := headers.Lookup("x")
			if !cc || hidden || !other || d.Key != a {
				t.Errorf("got CC %v, BCC %v, other header %v, key %s", cc, hidden, other, d.Key)
			}
		}
	})
}

func TestCCAndBCCMustBeArrays(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		for _, key := range []string{"CC", "BCC"} {
			ch.PutWith("", q, "m", amqp091.Properties{Headers: amqp091.Map{key: "q"}})
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, `invalid message: {unacceptable_type_in_header,"`+key+`",longstr}`)
			ch.Reopen()
		}
		ch.ExpectDepth(q, 0)
	})
}

func TestUnknownDeliveryModeIsPreserved(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.PutWith("", q, "m", amqp091.Properties{DeliveryMode: 3})
		ch.ExpectDepth(q, 1)
		if mode, _ := ch.MustGet(q).Properties.Byte(amqp091.PropertyDeliveryMode); mode != 3 {
			t.Fatalf("got delivery mode %d, want 3", mode)
		}
	})
}
