package amqp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// pipelinedPublishes encodes a no-wait queue.declare followed by publishes to that queue.
func pipelinedPublishes(ch *amqptest.Channel, q string, messages int) []byte {
	b := (&amqp091.QueueDeclare{Queue: q, Durable: true, NoWait: true}).AppendFrame(nil, ch.Number)
	for i := range messages {
		b = ch.Message(b, &amqp091.BasicPublish{RoutingKey: []byte(q)}, nil, fmt.Append(nil, i))
	}
	return b
}

func TestChannelCloseAppliesEarlierRequests(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		look := c.Channel(2)
		for i := range 10 {
			q := fmt.Sprintf("%s.%d", name(t, "q"), i)
			c.Raw((&amqp091.ChannelClose{ReplyCode: 200}).AppendFrame(pipelinedPublishes(ch, q, 20), ch.Number))
			ch.Expect(amqp091.ChannelCloseOkID)
			if n := look.Look(q).MessageCount; n != 20 {
				t.Errorf("got %d messages, want 20", n)
			}
			ch.Reopen()
		}
	})
}

func TestConnectionCloseAppliesEarlierRequests(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, look *amqptest.Channel) {
		for i := range 10 {
			q := fmt.Sprintf("%s.%d", name(t, "q"), i)
			leaver := dial(t)
			ch := leaver.Channel(1)
			leaver.Raw((&amqp091.ConnectionClose{ReplyCode: 200}).AppendFrame(pipelinedPublishes(ch, q, 20), 0))
			leaver.Expect(0, amqp091.ConnectionCloseOkID)
			if n := look.Look(q).MessageCount; n != 20 {
				t.Errorf("got %d messages, want 20", n)
			}
		}
	})
}

func TestDisconnectDuringDeclareDeletesExclusiveQueue(t *testing.T) {
	_, look := begin(t)
	for i := range 100 {
		q := fmt.Sprintf("%s.%d", name(t, "q"), i)
		c := dial(t)
		ch := c.Channel(1)
		b := (&amqp091.QueueDeclare{Queue: q, Exclusive: true}).AppendFrame(nil, 1)
		switch i % 3 {
		case 0:
			b = (&amqp091.ConnectionClose{ReplyCode: 200}).AppendFrame(b, 0)
		case 1:
			b = append(b, 9, 9, 9, 9, 9, 9, 9, 9)
		}
		ch.Raw(b)
		// Wait for the broker's reply rather than for the socket to close, which is delayed after a
		// framing error or if the client keeps its side open.
		switch i % 3 {
		case 0:
			c.Expect(0, amqp091.ConnectionCloseOkID)
		case 1:
			c.Verdict()
		case 2:
			c.CloseWrite()
			c.ExpectEnd()
		}
		c.Cut()
		look.ExpectGone(q)
	}
}

// If a request before channel.close fails, the broker sends its own channel.close and then
// close-ok. The channel number is free once the client has also sent close-ok.
func TestChannelCloseReportsEarlierFailure(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for range 20 {
			b := (&amqp091.QueueBind{Queue: name(t, "none"), Exchange: "amq.direct", NoWait: true}).AppendFrame(nil, ch.Number)
			c.Raw((&amqp091.ChannelClose{ReplyCode: 200}).AppendFrame(b, ch.Number))
			ch.ExpectClose(amqp091.NotFound, amqp091.QueueBindID, "")
			ch.Expect(amqp091.ChannelCloseOkID)
			ch.Reopen()
		}
	})
}

// Confirms for the publishes that precede an exception must be sent before channel.close or not at
// all.
func TestNothingFollowsChannelClose(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, other *amqptest.Channel) {
		for i := range 10 {
			x := other.Exchange(fmt.Sprintf("%s.%d", name(t, "x"), i), "fanout")
			c := dial(t)
			ch := c.Channel(1)
			ch.Confirm()
			var b []byte
			for range 1000 {
				b = ch.Message(b, &amqp091.BasicPublish{Exchange: []byte("amq.fanout")}, nil, nil)
				b = ch.Message(b, &amqp091.BasicPublish{Exchange: []byte(x)}, nil, nil)
			}
			c.Raw(b)
			other.Call(&amqp091.ExchangeDelete{Exchange: x})
			c.Raw(b)
			ch.ReceiveClose(amqp091.NotFound, amqp091.BasicPublishID, "")
			c.Channel(2).Leave() // a round trip, so that any late frame has arrived
			if e := c.Waiting(1); e != nil {
				t.Fatalf("got %s after channel.close", amqptest.Describe(e.Method))
			}
			c.Close()
		}
	})
}

func TestChannelExceptionAppliesEarlierRequests(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		look := c.Channel(2)
		for i := range 10 {
			q := fmt.Sprintf("%s.%d", name(t, "q"), i)
			b := (&amqp091.BasicQos{PrefetchCount: 1}).AppendFrame(pipelinedPublishes(ch, q, 20), ch.Number)
			c.Raw((&amqp091.BasicAck{DeliveryTag: 7}).AppendFrame(b, ch.Number))
			ch.Expect(amqp091.BasicQosOkID)
			ch.ExpectClose(amqp091.PreconditionFailed, amqp091.BasicAckID, "unknown delivery tag 7")
			if n := look.Look(q).MessageCount; n != 20 {
				t.Errorf("got %d messages, want 20", n)
			}
			ch.Reopen()
		}
	})
}

// Requests that precede the end of a connection are applied, whether it ends with an exception, a
// framing error or a TCP close.
func TestAbnormalCloseAppliesEarlierRequests(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 3<<20) // large enough to be uploaded in parts
	each(t, map[string]func(c *amqptest.Conn){
		"exception": func(c *amqptest.Conn) { c.Send(1, &amqp091.BasicQos{PrefetchSize: 1}) },
		"framing":   func(c *amqptest.Conn) { c.Raw([]byte{9, 9, 9, 9, 9, 9, 9, 9}) },
		"TCP":       func(c *amqptest.Conn) { c.CloseWrite() },
	}, func(t *testing.T, end func(c *amqptest.Conn)) {
		c := dial(t)
		ch, q := c.Channel(1), name(t, "q")
		c.Raw(pipelinedPublishes(ch, q, 20))
		ch.Put("", q, large)
		end(c)
		c.ExpectEnd()
		c.Cut()
		if n := dial(t).Channel(1).Look(q).MessageCount; n != 21 {
			t.Errorf("got %d messages, want 21", n)
		}
	})
}

// A client that can predict the next delivery tag may send the ack right after basic.get, without
// waiting for the message.
func TestAckCanBePipelinedAfterGet(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		for tag := uint64(1); tag <= 10; tag++ {
			c.Fill(q, "1")
			b := (&amqp091.QueueBind{Queue: q, Exchange: "amq.direct", RoutingKey: q, NoWait: true}).AppendFrame(nil, ch.Number)
			b = (&amqp091.BasicGet{Queue: q}).AppendFrame(b, ch.Number)
			c.Raw((&amqp091.BasicAck{DeliveryTag: tag}).AppendFrame(b, ch.Number))
			ch.Expect(amqp091.BasicGetOkID)
			ch.Quiet()
		}
	})
}

// pika ignores a channel's exception once it has begun to close the connection.
func TestConnectionCloseReportsARefusalThatItCrossed(t *testing.T) {
	closeChannel := func(ch *amqptest.Channel) {
		ch.Send(&amqp091.ChannelClose{ReplyCode: 200})
		ch.Expect(amqp091.ChannelCloseOkID)
		ch.Send(&amqp091.ChannelCloseOk{})
	}
	for name, c := range map[string]struct {
		confirms bool
		react    func(*amqptest.Channel) // to the channel's exception
		fails    bool
	}{
		"the connection's close crosses": {react: func(*amqptest.Channel) {}, fails: true},
		"the channel's close crosses":    {react: closeChannel, fails: true},
		"with confirms":                  {confirms: true, react: closeChannel},
		"the client has answered":        {react: func(ch *amqptest.Channel) { ch.Send(&amqp091.ChannelCloseOk{}) }},
		"the client continues":           {react: func(ch *amqptest.Channel) { closeChannel(ch); ch.Reopen() }},
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(t *testing.T) {
				node := startAlarmNode(t)
				conn, ch := node.dial(t, nil)
				q, dropped := ch.Queue("q"), uint64(3)
				if c.confirms {
					ch.Confirm()
					dropped = 0
				}
				ch.Put("missing", "", "refused")
				ch.Put("", q, "lost")
				ch.PutMandatory("", q, "lost")
				ch.ReceiveClose(amqp091.NotFound, amqp091.BasicPublishID, "")
				ch.Put("", q, "lost")
				c.react(ch)
				conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
				if c.fails {
					conn.ReceiveClose(amqp091.NotFound, amqp091.BasicPublishID,
						"messages without confirms were dropped: no exchange 'missing' in vhost '/'")
				} else {
					conn.Expect(0, amqp091.ConnectionCloseOkID)
				}
				if n := node.entry().Broker().Stats().PublishesDropped; n != dropped {
					t.Errorf("%d publishes count as dropped, want %d", n, dropped)
				}
			})
		})
	}
}
