package amqp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestConfirmNumbersStartAtOne(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		for range 5 {
			ch.Put("", q, "uncounted")
		}
		ch.Confirm()
		ch.Put("", q, "first")
		ch.Settled(1, 1)
		ch.ExpectDepth(q, 6)
	})
}

func TestConfirmSelectIsIdempotent(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Confirm()
		ch.Put("", q, "m")
		ch.Settled(1, 1)
		ch.Confirm()
		ch.Send(&amqp091.ConfirmSelect{NoWait: true})
		ch.Quiet()
		ch.Put("", q, "m")
		ch.Settled(2, 2)
	})
}

// Routed, unroutable and returned publishes are each confirmed once, however the acks are
// coalesced.
func TestEachPublishIsConfirmedOnce(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Confirm()
		const n = 3000
		var b []byte
		for i := range n {
			m := toQueue(q)
			switch i % 3 {
			case 1:
				m.RoutingKey = []byte(name(t, "none"))
			case 2:
				m.RoutingKey, m.Mandatory = []byte(name(t, "none")), i%30 == 29
			}
			b = ch.Message(b, m, nil, []byte("m"))
		}
		ch.Raw(b)
		if returned := ch.Settled(1, n); len(returned) != n/30 {
			t.Fatalf("%d messages were returned, want %d", len(returned), n/30)
		}
		ch.ExpectDepth(q, n/3)
		ch.Quiet()
	})
}

// An ack with the multiple flag never covers a slow publish that has no result yet, and
// basic.return precedes the ack of its publish.
func TestMultipleAckCoversOnlySettledPublishes(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Confirm()
		large := make([]byte, 3<<20)
		var b []byte
		for i := range 40 {
			text := []byte("small")
			if i%10 == 3 {
				text = large
			}
			m := toQueue(q)
			m.Mandatory = i%2 == 0
			if m.Mandatory {
				m.RoutingKey = []byte(name(t, "none"))
			}
			b = ch.Message(b[:0], m, nil, text)
			ch.Raw(b)
		}
		returned := 0
		settled := map[uint64]bool{}
		for len(settled) < 40 {
			switch m := ch.Next().Method.(type) {
			case *amqp091.BasicReturn:
				returned++
			case *amqp091.BasicAck:
				from := m.DeliveryTag
				if m.Multiple {
					from = 1
				}
				for n := from; n <= m.DeliveryTag; n++ {
					settled[n] = true
				}
				mandatory := 0
				for n := range settled {
					mandatory += int(n % 2)
				}
				if returned < mandatory {
					t.Fatalf("%d mandatory publishes were confirmed, but only %d were returned first", mandatory, returned)
				}
			default:
				t.Fatal(amqptest.Describe(m))
			}
		}
		ch.ExpectDepth(q, 20)
	})
}

func TestConfirmsCompleteWhenQueueIsDeleted(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		other := c.Channel(2)
		for range 20 {
			q := ch.Queue(name(t, "q"))
			var b []byte
			for range 50 {
				b = ch.Message(b, toQueue(q), nil, []byte("m"))
			}
			ch.Confirm()
			ch.Raw(b)
			other.Send(&amqp091.QueueDelete{Queue: q})
			ch.Settled(1, 50)
			other.Expect(amqp091.QueueDeleteOkID)
			ch.Leave()
			ch.Reopen()
		}
	})
}

func TestPublishToDeletedQueueIsUnroutable(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Confirm()
		ch.PutMandatory("", q, "1")
		ch.Settled(1, 1)
		c.Channel(2).Call(&amqp091.QueueDelete{Queue: q})
		ch.Put("", q, "2")
		ch.Settled(2, 2)
		ch.PutMandatory("", q, "3")
		ch.Expect(amqp091.BasicReturnID)
		ch.Settled(3, 3)
		ch.Put(name(t, "none"), q, "4")
		ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "no exchange '"+name(t, "none")+"' in vhost '/'")
	})
}

func TestPublishToSeveralQueuesIsConfirmedOnce(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		x := ch.Exchange(name(t, "x"), "direct")
		queues := []string{ch.Queue(name(t, "1")), ch.Queue(name(t, "2")), ch.Queue(name(t, "3"))}
		for _, q := range queues {
			ch.Bind(q, x, "all", nil)
		}
		ch.Confirm()
		var b []byte
		for i := range 2000 {
			key := "all"
			if i%3 == 2 {
				key = "none"
			}
			b = ch.Message(b, &amqp091.BasicPublish{Exchange: []byte(x), RoutingKey: []byte(key)}, nil, []byte("m"))
		}
		ch.Raw(b)
		ch.Settled(1, 2000)
		for _, q := range queues {
			ch.ExpectDepth(q, 1334)
		}
		ch.Quiet()
	})
}
