package resume

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

func (g *goClient) consume(queue string, o client.ConsumeOptions) *client.Consumer {
	g.c.t.Helper()
	consumer, err := g.Consume(g.ctx, queue, o)
	g.c.check(err)
	return consumer
}

func (g *goClient) send(queue, body string, headers map[string]any) {
	g.c.t.Helper()
	_, err := g.Publish(g.ctx, "", queue, client.Message{Body: []byte(body), Headers: headers, Mandatory: true})
	g.c.check(err)
}

// next returns a consumer's next delivery, which must have the given body.
func (c *testCluster) next(consumer *client.Consumer, body string) *client.Delivery {
	c.t.Helper()
	select {
	case d := <-consumer.Deliveries():
		if d == nil {
			c.t.Fatalf("the consumer ended with %v, want message %q", consumer.Err(), body)
		} else if string(d.Body) != body {
			c.t.Fatalf("got message %q, want %q", d.Body, body)
		}
		return d
	case <-time.After(30 * time.Second):
		c.t.Fatalf("message %q did not arrive", body)
		return nil
	}
}

// expectNothing checks that the consumers receive nothing for longer than a queue is held.
func (c *testCluster) expectNothing(consumers ...*client.Consumer) {
	c.t.Helper()
	c.pass(3 * time.Second)
	for _, consumer := range consumers {
		select {
		case d := <-consumer.Deliveries():
			c.t.Fatalf("got %+v and error %v, want no delivery", d, consumer.Err())
		default:
		}
	}
}

// failOnLoss is the option for a client that must keep everything.
func (c *testCluster) failOnLoss() client.Option {
	return client.WithLossHandler(func(loss client.Loss) { c.t.Errorf("the client lost %+v", loss) })
}

func TestGoClientKeepsItsGroups(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		a, b := c.dial("a", c.failOnLoss()), c.dial("b", c.failOnLoss())
		defer a.close()
		defer b.close()
		a.fill(client.Queue{Name: "q", Durable: true, Arguments: map[string]any{"x-group-key": "g"}}, 0)
		c.check(a.Qos(a.ctx, 1, false))
		holder := a.consume("q", client.ConsumeOptions{})
		a.send("q", "first", map[string]any{"g": "x"})
		first := c.next(holder, "first")
		other := b.consume("q", client.ConsumeOptions{})
		a.send("q", "second", map[string]any{"g": "x"})
		change()
		b.send("q", "unrelated", map[string]any{"g": "y"})
		c.next(other, "unrelated")
		c.expectNothing(holder, other)
		c.check(first.Ack(a.ctx))
		c.await("the group's next message", func() bool { return len(holder.Deliveries())+len(other.Deliveries()) == 1 })
	})
}

func TestGoClientStaysTheActiveConsumer(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		a, b := c.dial("a", c.failOnLoss()), c.dial("b", c.failOnLoss())
		defer a.close()
		defer b.close()
		a.fill(client.Queue{Name: "q", Durable: true, Arguments: map[string]any{"x-single-active-consumer": true}}, 0)
		a.fill(client.Queue{Name: "sole", Durable: true}, 0)
		active, standby := a.consume("q", client.ConsumeOptions{}), b.consume("q", client.ConsumeOptions{})
		sole := a.consume("sole", client.ConsumeOptions{Exclusive: true})
		a.disappear(change, time.Second, func() {
			b.send("q", "m", nil)
			if _, err := b.Consume(b.ctx, "sole", client.ConsumeOptions{}); !errors.Is(err, client.ErrAccessRefused) {
				t.Errorf("consuming beside an absent exclusive consumer: got %v, want ErrAccessRefused", err)
			}
		})
		c.next(active, "m")
		b.send("sole", "m", nil)
		c.next(sole, "m")
		c.expectNothing(standby)
	})
}

// While a client is reconnecting, nothing may remove the messages that it holds, or their queue.
func TestHeldQueuesKeepTheirMessages(t *testing.T) {
	for name, q := range map[string]client.Queue{
		"length limit": {Arguments: map[string]any{"x-max-length": 1}},
		"TTL":          {Arguments: map[string]any{"x-message-ttl": 200}},
		"x-expires":    {Arguments: map[string]any{"x-expires": 200}},
		"auto-delete":  {AutoDelete: true},
		"priorities":   {Arguments: map[string]any{"x-max-priority": 3}},
		"purge":        {},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				worker, other := c.dial("worker", c.failOnLoss()), c.dial("other")
				defer worker.close()
				defer other.close()
				q.Name, q.Durable = "q", true
				worker.fill(q, 0)
				c.check(worker.Qos(worker.ctx, 3, false))
				consumer := worker.consume("q", client.ConsumeOptions{})
				var held []*client.Delivery
				for n := range 3 {
					other.send("q", strconv.Itoa(n), nil)
					held = append(held, c.next(consumer, strconv.Itoa(n)))
				}
				worker.disappear(c.failOver, 1500*time.Millisecond, func() {
					c.check(other.consume("q", client.ConsumeOptions{}).Cancel(other.ctx))
					other.send("q", "dropped", nil)
					other.send("q", "dropped", nil)
					if name == "purge" {
						_, err := other.Purge(other.ctx, "q")
						c.check(err)
					}
				})
				c.pass(3 * time.Second)
				_, err := other.Purge(other.ctx, "q")
				c.check(err)
				if n := c.messages("q"); n != len(held) {
					t.Errorf("the queue has %d messages, want the %d that the worker holds", n, len(held))
				}
				for _, d := range held {
					c.check(d.Ack(worker.ctx))
				}
				for n := range 10 {
					other.send("q", strconv.Itoa(n), nil)
					c.check(c.next(consumer, strconv.Itoa(n)).Ack(worker.ctx))
				}
			})
		})
	}
}

func TestGoClientKeepsGetsAndDeliveriesOfCancelledConsumers(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		a, b := c.dial("a", c.failOnLoss()), c.dial("b")
		defer a.close()
		defer b.close()
		a.fill(client.Queue{Name: "q", Durable: true}, 2)
		got, err := a.Get(a.ctx, "q", false)
		c.check(err)
		consumer := a.consume("q", client.ConsumeOptions{})
		delivered := c.next(consumer, "1")
		c.check(consumer.Cancel(a.ctx))
		other := b.consume("q", client.ConsumeOptions{})
		c.pass(time.Minute) // the leader looks for queues that the session no longer uses
		for range 2 {
			change()
			c.expectNothing(other)
			c.awaitHealthy()
		}
		c.check(got.Ack(a.ctx))
		c.check(delivered.Nack(a.ctx, true))
		if d := c.next(other, "1"); d.Attempt != 2 {
			t.Errorf("got attempt %d after one failure, want 2", d.Attempt)
		}
	})
}

// Each request is interrupted twice: before the leader receives it, and after it has taken effect.
func TestInterruptedSettlementsTakeEffectOnce(t *testing.T) {
	type outcome struct {
		left, published int
		err             error
	}
	for name, test := range map[string]struct {
		settle        func(g *goClient, d *client.Delivery) error
		lost, applied outcome
	}{
		"ack":     {settle: func(g *goClient, d *client.Delivery) error { return d.Ack(g.ctx) }},
		"reject":  {settle: func(g *goClient, d *client.Delivery) error { return d.Reject(g.ctx) }},
		"requeue": {func(g *goClient, d *client.Delivery) error { return d.Nack(g.ctx, true) }, outcome{left: 1}, outcome{left: 1}},
		"transaction": {func(g *goClient, d *client.Delivery) error {
			tx := g.Tx()
			tx.Ack(d)
			tx.Publish("", "out", client.Message{})
			_, err := tx.Commit(g.ctx)
			return err
		}, outcome{published: 1}, outcome{published: 1, err: client.ErrOutcomeUnknown}},
	} {
		for stage, want := range map[string]outcome{"lost": test.lost, "applied": test.applied} {
			t.Run(name+" "+stage, func(t *testing.T) {
				onCluster(t, func(t *testing.T, c *testCluster) {
					g := c.dial("worker", c.failOnLoss())
					defer g.close()
					g.fill(client.Queue{Name: "out", Durable: true}, 0)
					g.fill(client.Queue{Name: "q", Durable: true}, 1)
					consumer := g.consume("q", client.ConsumeOptions{})
					d, result := c.next(consumer, "0"), make(chan error, 1)
					if stage == "lost" {
						c.Net.Cut(g.host, c.host(oldLeader))
					} else {
						c.Net.Cut(c.host(oldLeader), g.host)
					}
					go func() { result <- test.settle(g, d) }()
					c.pass(100 * time.Millisecond)
					c.crashLeader()
					if err := <-result; !errors.Is(err, want.err) {
						t.Errorf("got error %v, want %v", err, want.err)
					}
					if want.left > 0 && c.next(consumer, "0").Attempt != 2 {
						t.Error("the requeue did not count exactly once")
					}
					c.expectNothing(consumer)
					if left, published := c.messages("q"), c.messages("out"); left != want.left || published != want.published {
						t.Errorf("%d messages are left and %d published, want %d and %d", left, published, want.left, want.published)
					}
				})
			})
		}
	}
}

func TestGoClientKeepsItsCursor(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		a, b := c.dial("a", c.failOnLoss()), c.dial("b", c.failOnLoss())
		defer a.close()
		defer b.close()
		a.fill(client.Queue{Name: "log", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}, 5)
		o := client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromFirst(), Cursor: "c"}}
		active, standby := a.consume("log", o), b.consume("log", o)
		var held []*client.Delivery
		for n := range 5 {
			held = append(held, c.next(active, strconv.Itoa(n)))
		}
		c.check(held[0].Ack(a.ctx))
		c.check(held[2].Ack(a.ctx)) // ahead of the cursor
		requeued := make(chan error, 1)
		a.disappear(change, time.Second, func() {
			go func() { requeued <- held[3].Nack(a.ctx, true) }()
			b.send("log", "5", nil)
		})
		c.check(<-requeued)
		held[3] = c.next(active, "3")
		held = append(held, c.next(active, "5"))
		c.expectNothing(active, standby)
		for _, n := range []int{1, 3, 4, 5} {
			c.check(held[n].Ack(a.ctx))
		}
		c.check(active.Cancel(a.ctx))
		b.send("log", "6", nil)
		c.next(standby, "6")
	})
}

func TestGoClientResendsItsLargeMessage(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("publisher", c.failOnLoss())
		defer g.close()
		g.fill(client.Queue{Name: "q", Exclusive: true}, 0)
		c.Net.Late(g.host, 20*time.Millisecond)
		confirm, err := g.PublishAsync(g.ctx, "", "q", client.Message{Body: make([]byte, 4<<20)})
		c.check(err)
		c.pass(150 * time.Millisecond)
		c.failOver()
		_, err = confirm.Wait(g.ctx)
		c.check(err)
		if n := c.messages("q"); n != 1 {
			t.Errorf("the queue has %d messages, want 1", n)
		}
	})
}
