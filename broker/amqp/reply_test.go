package amqp_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const replies = "amq.rabbitmq.reply-to"

func consumeReplies(ch *amqptest.Channel) {
	ch.T.Helper()
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: replies, ConsumerTag: "r", NoAck: true})
}

func TestReplyConsumerMustBeSingleAndNoAck(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Refused(&amqp091.BasicConsume{Queue: replies}, amqp091.PreconditionFailed, "reply consumer cannot acknowledge")
		consumeReplies(ch)
		ch.Refused(&amqp091.BasicConsume{Queue: replies, NoAck: true}, amqp091.PreconditionFailed, "reply consumer already set")
		consumeReplies(ch)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "r"})
		consumeReplies(ch)
	})
}

func TestReplyToRequiresReplyConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.PutWith("", q, "m", amqp091.Properties{ReplyTo: replies})
		ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicPublishID, "fast reply consumer does not exist")
	})
}

// request publishes a request with direct reply-to and returns it as the responder receives it.
func request(ch, responder *amqptest.Channel, q string) *amqptest.Delivery {
	ch.T.Helper()
	ch.PutWith("", q, "request", amqp091.Properties{ReplyTo: replies, CorrelationID: "c1"})
	responder.ExpectDepth(q, 1)
	return responder.MustGet(q)
}

func replyTo(d *amqptest.Delivery) string {
	to, _ := d.Properties.Value(amqp091.PropertyReplyTo)
	return string(to)
}

func TestDirectReplyReachesRequester(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		consumeReplies(ch)
		responder := dial(t).Channel(1)
		for range 3 {
			d := request(ch, responder, q)
			to := replyTo(d)
			if !strings.HasPrefix(to, replies+".") || len(to) < len(replies)+5 {
				t.Fatalf("got reply-to %q, want a generated address", to)
			}
			responder.PutWith("", to, "reply", amqp091.Properties{CorrelationID: "c1"})
			r := ch.Deliver()
			if id, _ := r.Properties.Value(amqp091.PropertyCorrelationID); r.Text() != "reply" || r.Consumer != "r" || r.Exchange != "" || r.Key != to || r.Redelivered || r.Tag == 0 || string(id) != "c1" {
				t.Fatalf("got unexpected reply %+v with body %q", r.Method, r.Text())
			}
		}
		// In confirm mode the reply is confirmed, and a mandatory reply is not returned.
		responder.Confirm()
		d := request(ch, responder, q)
		responder.PutMandatory("", replyTo(d), "reply")
		returned := responder.Settled(1, 1)
		ch.ExpectBodies("reply")
		if len(returned) > 0 && *against == "" {
			t.Fatal("a delivered reply was also returned")
		}
		// A reply consumer on another channel gets a different address.
		other := ch.Channel(2)
		consumeReplies(other)
		if a, b := replyTo(request(ch, responder, q)), replyTo(request(other, responder, q)); a == b {
			t.Fatal("two reply consumers have the same address")
		}
	})
}

func TestDeclareChecksReplyAddress(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		requester := dial(t)
		in := requester.Channel(1)
		consumeReplies(in)
		responder := dial(t).Channel(1)
		to := replyTo(request(in, responder, q))
		for _, passive := range []bool{false, true} {
			for _, queue := range []string{to, replies} {
				if ok := responder.Declare(&amqp091.QueueDeclare{Queue: queue, Passive: passive}); ok.MessageCount != 0 || queue == to && ok.ConsumerCount != 1 || ok.Queue != queue {
					t.Fatalf("%+v", ok)
				}
			}
		}
		requester.Close()
		responder.Refused(&amqp091.QueueDeclare{Queue: to, Passive: true}, amqp091.NotFound, "no queue '"+to+"' in vhost '/'")
		responder.Refused(&amqp091.QueueDeclare{Queue: to}, amqp091.NotFound, "no queue '"+to+"' in vhost '/'")
	})
}

func TestReplyToClosedChannelIsUnroutable(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, responder *amqptest.Channel) {
		q := responder.Queue(name(t, "q"))
		requester := dial(t)
		in := requester.Channel(1)
		consumeReplies(in)
		to := replyTo(request(in, responder, q))
		in.Leave()
		responder.Confirm()
		responder.PutMandatory("", to, "m")
		if e := responder.Expect(amqp091.BasicReturnID); e.Method.(*amqp091.BasicReturn).ReplyCode != 312 {
			t.Fatal(amqptest.Describe(e.Method))
		}
		responder.Settled(1, 1)
		responder.Put("", to, "dropped")
		responder.Settled(2, 2)
		in.Reopen()
		in.Quiet()
	})
}

// The reply is large enough that a publish to a queue would be uploaded in parts.
func TestLargeDirectReplyIsDelivered(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		consumeReplies(ch)
		responder := dial(t).Channel(1)
		to := replyTo(request(ch, responder, q))
		body := strings.Repeat("0123456789abcdef", 200_000)
		responder.Put("", to, body)
		if r := ch.Deliver(); r.Text() != body || r.Key != to {
			t.Fatalf("sent a reply of %d bytes, got %d", len(body), len(r.Text()))
		}
	})
}
