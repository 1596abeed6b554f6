package resume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// silence delays the client's traffic until Net.Heal, in the given directions.
func (g *goClient) silence(sent, received bool) {
	for _, node := range g.c.Names() {
		if sent {
			g.c.Net.Cut(g.host, node)
		}
		if received {
			g.c.Net.Cut(node, g.host)
		}
	}
}

// onEachPause runs a test for each kind of silence of 10 s. pause calls meanwhile at its start.
func onEachPause(t *testing.T, test func(t *testing.T, c *testCluster, pause func(g *goClient, meanwhile func()))) {
	for name, cut := range map[string]struct{ sent, received bool }{
		"both directions": {true, true}, "to the leader": {sent: true}, "from the leader": {received: true}} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				test(t, c, func(g *goClient, meanwhile func()) {
					g.silence(cut.sent, cut.received)
					healed := make(chan struct{})
					time.AfterFunc(10*time.Second, func() {
						c.Net.Heal()
						close(healed)
					})
					meanwhile()
					<-healed
				})
			})
		})
	}
}

func TestSubscriberKeepsItsQueueThroughAPause(t *testing.T) {
	onEachPause(t, func(t *testing.T, c *testCluster, pause func(*goClient, func())) {
		const total = 300
		subscriber, publisher, jobs := c.dial("subscriber", c.failOnLoss()), c.dial("publisher"), new(jobLog)
		defer subscriber.close()
		defer publisher.close()
		subscriber.fill(client.Queue{Name: "q", Exclusive: true, AutoDelete: true}, 0)
		defer subscriber.work("q", client.HandleOptions{}, jobs, time.Millisecond)()
		var want []string
		send := func() {
			for range total / 3 {
				want = append(want, strconv.Itoa(len(want)))
				publisher.send("q", want[len(want)-1], nil)
			}
		}
		send()
		pause(subscriber, send)
		send()
		c.await("an empty queue", func() bool { return c.messages("q") == 0 })
		if got := jobs.list(); !slices.Equal(got, want) {
			t.Errorf("got messages %v, want each of %d once and in order", got, total)
		}
	})
}

func TestJobsRunOnceThroughAPause(t *testing.T) {
	onEachPause(t, func(t *testing.T, c *testCluster, pause func(*goClient, func())) {
		paused, other, jobs := c.dial("paused", c.failOnLoss()), c.dial("other"), new(jobLog)
		defer paused.close()
		defer other.close()
		paused.fill(oneAttempt, 12)
		defer paused.work("jobs", client.HandleOptions{Concurrency: 4}, jobs, 1500*time.Millisecond)()
		c.pass(time.Second)
		defer other.work("jobs", client.HandleOptions{}, jobs, 5*time.Second)()
		pause(paused, func() {})
		c.await("an empty queue", func() bool { return c.messages("jobs") == 0 })
		jobs.expectEachOnce(t, 12)
	})
}

func TestCursorContinuesThroughAPause(t *testing.T) {
	onEachPause(t, func(t *testing.T, c *testCluster, pause func(*goClient, func())) {
		reader, jobs := c.dial("reader", c.failOnLoss()), new(jobLog)
		defer reader.close()
		reader.fill(client.Queue{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}, 50)
		options := client.HandleOptions{Concurrency: 3, Stream: client.StreamOptions{Start: client.FromFirst(), Cursor: "c"}}
		defer reader.work("s", options, jobs, 300*time.Millisecond)()
		c.pass(time.Second)
		pause(reader, func() {})
		c.expectCursor(50)
		jobs.expectEachOnce(t, 50)
	})
}

func TestRequestsContinueThroughAPause(t *testing.T) {
	large := bytes.Repeat([]byte("x"), 8<<20)
	for name, request := range map[string]func(g *goClient) error{
		"large publish": func(g *goClient) error {
			_, err := g.Publish(g.ctx, "", "q", client.Message{Body: large, Mandatory: true})
			if n := g.c.messages("q"); err == nil && n != 2 {
				return fmt.Errorf("the queue has %d messages, want 2", n)
			}
			return err
		},
		"get": func(g *goClient) error {
			d, err := g.Get(g.ctx, "q", false)
			if err == nil && (d == nil || d.Attempt != 1) {
				return fmt.Errorf("got %+v, want a first attempt", d)
			}
			return err
		},
		"exclusive consumer": func(g *goClient) error {
			consumer, err := g.Consume(g.ctx, "q", client.ConsumeOptions{Exclusive: true})
			if err != nil {
				return err
			}
			g.c.next(consumer, "0")
			g.c.expectNothing(consumer, consumer)
			return consumer.Cancel(g.ctx)
		},
		"new channel": func(g *goClient) error {
			_, err := g.conn.Channel(g.ctx)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			onEachPause(t, func(t *testing.T, c *testCluster, pause func(*goClient, func())) {
				g := c.dial("client", c.failOnLoss())
				defer g.close()
				g.fill(client.Queue{Name: "q", AutoDelete: true}, 1)
				pause(g, func() { c.check(request(g)) })
				c.pass(10 * time.Second)
				if kept := c.hasQueue("q"); kept == (name == "exclusive consumer") {
					t.Errorf("the auto-delete queue exists: %t", kept)
				}
			})
		})
	}
}

func TestClientAtTheConnectionLimitResumes(t *testing.T) {
	onEachPause(t, func(t *testing.T, c *testCluster, pause func(*goClient, func())) {
		g := c.dial("worker", c.failOnLoss())
		defer g.close()
		operator := c.operate()
		defer operator.Close()
		c.check(operator.PutLimit(g.ctx, fsm.PutLimit{Name: "max-connections", Value: 1}))
		g.fill(client.Queue{Name: "q", Exclusive: true}, 1)
		d := c.next(g.consume("q", client.ConsumeOptions{}), "0")
		pause(g, func() {})
		c.check(d.Ack(g.ctx))
	})
}

// watchHandler runs Handle until the test ends, and returns the causes with which the handlers'
// contexts end.
func (g *goClient) watchHandler(queue string) (causes chan error, stop func()) {
	causes = make(chan error, 16)
	ctx, cancel := context.WithCancel(g.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = g.Handle(ctx, queue, client.HandleOptions{}, func(ctx context.Context, _ *client.Delivery) error {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return ctx.Err()
		})
	}()
	g.c.pass(time.Second)
	return causes, func() {
		cancel()
		<-done
	}
}

func TestSilenceEndsASessionAfterFifteenSeconds(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		option, losses := collectLosses()
		silent, other := c.dial("silent", option), c.dial("other")
		defer silent.close()
		defer other.close()
		silent.fill(client.Queue{Name: "q", Durable: true}, 1)
		causes, stop := silent.watchHandler("q")
		defer stop()
		consumer := other.consume("q", client.ConsumeOptions{})
		silent.silence(true, true)
		c.pass(14 * time.Second)
		if len(causes)+len(consumer.Deliveries()) > 0 {
			t.Fatal("the delivery lasted less than 14 s")
		}
		c.pass(1500 * time.Millisecond)
		if len(causes) != 1 || len(consumer.Deliveries()) != 1 {
			t.Fatalf("after 15.5 s, %d handlers have ended and %d jobs have returned, want 1 and 1",
				len(causes), len(consumer.Deliveries()))
		}
		if d := c.next(consumer, "0"); d.Attempt != 2 {
			t.Errorf("got attempt %d, want 2", d.Attempt)
		}
		c.Net.Heal()
		c.expectLoss(losses, 1, "does not know the session")
	})
}

func TestHandlerEndsWithItsDelivery(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker", client.WithLossHandler(func(client.Loss) {}))
		defer g.close()
		g.fill(client.Queue{Name: "q", Durable: true}, 1)
		causes, stop := g.watchHandler("q")
		defer stop()
		c.Crash(c.nodes[oldLeader], 0)
		c.Crash(c.nodes[third], 0)
		c.pass(35 * time.Second)
		c.awaitHealthy()
		c.pass(time.Second)
		if len(causes) > 0 {
			t.Fatalf("the handler ended with %v, although its delivery was kept", <-causes)
		}
		g.reconnect()
		c.pass(time.Second)
		if len(causes) != 1 || !errors.Is(<-causes, client.ErrStaleDelivery) {
			t.Error("the handler of a lost delivery did not end with ErrStaleDelivery")
		}
	})
}

func TestHandleReportsATimeoutOfAHungHandler(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker")
		defer g.close()
		g.fill(client.Queue{Name: "q", Durable: true}, 1)
		hung, result := make(chan struct{}), make(chan error, 1)
		defer close(hung)
		go func() {
			result <- g.Handle(g.ctx, "q", client.HandleOptions{}, func(context.Context, *client.Delivery) error {
				<-hung
				return nil
			})
		}()
		c.pass(15 * time.Second)
		if len(result) != 1 || !errors.Is(<-result, client.ErrCancelled) {
			t.Error("Handle has not returned ErrCancelled")
		}
	}, withConsumerTimeout)
}
