package amqp_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Fifty connections publish concurrently to a length-limited queue with three consumers. The queue
// never exceeds its limit, each publisher gets the correct ack or nack for every message, and no
// message is delivered twice.
func TestLengthLimitHoldsWithConcurrentPublishers(t *testing.T) {
	const publishers, each, limit = 50, 60, 100
	for _, overflow := range []string{"reject-publish", "drop-head"} {
		t.Run(overflow, func(t *testing.T) {
			withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
				q := declareQueue(ch, "q", amqp091.Map{"x-max-length": int32(limit), "x-overflow": overflow})
				look := func() uint32 {
					ready := ch.Look(q).MessageCount
					if ready > limit {
						t.Fatalf("%d messages are ready, the limit is %d", ready, limit)
					}
					return ready
				}
				seen := map[string]int{}
				var consumers []*amqptest.Channel
				for range 3 {
					c := dial(t).Channel(1)
					c.Qos(7, false)
					c.Consume(q, "c")
					consumers = append(consumers, c)
				}
				var all []*amqptest.Channel
				for p := range publishers {
					c := dial(t).Channel(1)
					c.Confirm()
					var b []byte
					for i := range each {
						b = c.Message(b, &amqp091.BasicPublish{RoutingKey: []byte(q), Mandatory: true}, nil, fmt.Appendf(nil, "%d/%d", p, i+1))
					}
					c.Raw(b)
					all = append(all, c)
					look()
				}
				take := func(timeout time.Duration) (some bool) {
					for _, c := range consumers {
						if e := c.NextWithin(c.Number, timeout); e != nil {
							seen[string(e.Body)]++
							c.Ack(e.Method.(*amqp091.BasicDeliver).DeliveryTag, false)
							some = true
						}
					}
					return some
				}
				for range 200 { // consume while the publishes are in flight
					take(time.Millisecond)
					look()
				}
				accepted := map[string]bool{}
				for p, c := range all {
					refused, others := c.Outcomes(1, each)
					if len(others) > 0 {
						t.Fatalf("publisher %d: got unexpected %s", p, amqptest.Describe(others[0].Method))
					}
					for i := range each {
						accepted[fmt.Sprintf("%d/%d", p, i+1)] = true
					}
					for _, tag := range refused {
						delete(accepted, fmt.Sprintf("%d/%d", p, tag))
					}
					look()
				}
				for look() > 0 || take(100*time.Millisecond) {
					take(time.Millisecond)
				}
				for end := time.Now().Add(amqptest.Patience); overflow == "reject-publish" && len(seen) < len(accepted) && time.Now().Before(end); {
					take(time.Millisecond) // deliveries that are still in flight
				}
				for body, times := range seen {
					if times != 1 || !accepted[body] {
						t.Errorf("%s was delivered %d times, confirmed %v; want once and confirmed", body, times, accepted[body])
					}
				}
				switch overflow {
				case "reject-publish":
					if len(seen) != len(accepted) || len(accepted) == publishers*each {
						t.Errorf("%d of %d messages were confirmed and %d delivered", len(accepted), publishers*each, len(seen))
					}
				default:
					if len(accepted) != publishers*each || len(seen) == publishers*each {
						t.Errorf("%d of %d messages were confirmed and %d delivered", len(accepted), publishers*each, len(seen))
					}
				}
			})
		})
	}
}

func TestLengthLimitPreservesRequeueOrder(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := declareQueue(ch, "q", amqp091.Map{"x-max-length": int32(1000)})
		ch.Call(&amqp091.QueuePurge{Queue: q})
		c.Fill(q, "a", "b", "c")
		for i := range 100 {
			other := c.Channel(uint16(2 + i%2))
			other.Qos(2, false)
			other.Consume(q, "c")
			other.ExpectBodies("a", "b")
			other.Nack(0, true, true) // the channel closes while the redeliveries are in flight
			other.Leave()
			d := ch.MustGet(q)
			if d.Text() != "a" {
				t.Fatalf("round %d: got %q first, want a", i, d.Text())
			}
			ch.Nack(d.Tag, false, true)
			ch.ExpectDepth(q, 3)
		}
	})
}

// A fast consumer's acks make room under its prefetch limit while earlier deliveries are still
// being committed. That room must not be counted twice, or the queue would exceed its length limit.
func TestLengthLimitHoldsWithFastConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		q := declareQueue(ch, "q", amqp091.Map{"x-max-length": int32(1), "x-overflow": "reject-publish"})
		c := dial(t).Channel(1)
		c.Qos(3, false)
		c.Consume(q, "c")
		var publishers sync.WaitGroup
		var accepted atomic.Int64
		stop := make(chan struct{})
		for range 4 {
			p := dial(t).Channel(1)
			p.Confirm()
			publishers.Go(func() {
				for i := uint64(1); ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					p.Put("", q, "x")
					refused, _ := p.Outcomes(i, i)
					accepted.Add(1 - int64(len(refused)))
				}
			})
		}
		got := int64(0)
		take := func() {
			if e := c.NextWithin(c.Number, time.Millisecond); e != nil {
				c.Ack(e.Method.(*amqp091.BasicDeliver).DeliveryTag, false)
				got++
			}
		}
		for got < 1000 && !t.Failed() {
			take()
			if ready := ch.Look(q).MessageCount; ready > 1 {
				t.Errorf("%d messages are ready after %d deliveries, want at most 1", ready, got)
			}
		}
		close(stop)
		publishers.Wait()
		for until := time.Now().Add(amqptest.Patience); got < accepted.Load() && time.Now().Before(until); {
			take()
		}
		if got != accepted.Load() {
			t.Errorf("%d messages were confirmed but %d delivered", accepted.Load(), got)
		}
	})
}
