package resume

import (
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

func (c *testCluster) hasQueue(name string) bool {
	machine := c.leader().Machine()
	vhost, _ := machine.Vhost("/")
	_, found := machine.Queue(vhost.Number, name)
	return found
}

// collectLosses returns the option that sends a client's losses to a channel.
func collectLosses() (client.Option, chan client.Loss) {
	losses := make(chan client.Loss, 16)
	return client.WithLossHandler(func(loss client.Loss) { losses <- loss }), losses
}

func (c *testCluster) expectLoss(losses chan client.Loss, deliveries int, reason string, queues ...string) {
	c.t.Helper()
	select {
	case got := <-losses:
		if got.Deliveries != deliveries || !slices.Equal(got.Queues, queues) || !strings.Contains(got.Reason, reason) {
			c.t.Errorf("got loss %+v, want %d deliveries, queues %v and a reason with %q", got, deliveries, queues, reason)
		}
	case <-time.After(time.Minute):
		c.t.Fatal("no loss was reported")
	}
}

func TestAbsentClientDelaysOnlyItsQueues(t *testing.T) {
	onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
		option, losses := collectLosses()
		absent, other := c.dial("absent", option), c.dial("other", c.failOnLoss())
		defer absent.close()
		defer other.close()
		absent.fill(client.Queue{Name: "private", Exclusive: true}, 1)
		other.fill(client.Queue{Name: "shared", Durable: true}, 1)
		other.fill(client.Queue{Name: "former", Durable: true}, 0)
		c.check(absent.consume("former", client.ConsumeOptions{}).Cancel(absent.ctx))
		held := c.next(absent.consume("shared", client.ConsumeOptions{}), "0")
		shared, former := other.consume("shared", client.ConsumeOptions{}), other.consume("former", client.ConsumeOptions{})
		c.pass(30 * time.Second)
		absent.disappear(change, 16*time.Second, func() {
			began := time.Now()
			other.send("former", "m", nil)
			c.next(former, "m")
			if time.Since(began) > 300*time.Millisecond {
				t.Errorf("a queue that the client no longer consumed was delayed by %v", time.Since(began))
			}
			d := c.next(shared, "0")
			if delay := time.Since(began); delay < time.Second || delay > 2*time.Second || !d.Redelivered || d.Attempt != 1 {
				t.Errorf("after %v, got attempt %d with redelivered %t; want 1 to 2 s, 1 and true", delay, d.Attempt, d.Redelivered)
			}
			c.pass(14*time.Second - time.Since(began))
			if !c.hasQueue("private") {
				t.Error("the exclusive queue lasted less than 14 s")
			}
			c.pass(1100 * time.Millisecond)
			if c.hasQueue("private") {
				t.Error("the exclusive queue lasted over 15 s")
			}
		})
		c.expectLoss(losses, 1, "does not know the session", "private")
		if err := held.Ack(absent.ctx); !errors.Is(err, client.ErrStaleDelivery) || c.messages("shared") != 1 {
			t.Errorf("acknowledging the lost delivery: got %v, want ErrStaleDelivery and no effect", err)
		}
		absent.send("private", "declared again", nil)
	})
}

// The client misses one leader, which gives its delivery to another consumer, and reaches the next.
func TestLateClientKeepsOnlyItsExclusiveQueues(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		option, losses := collectLosses()
		late, other := c.dial("late", option), c.dial("other", c.failOnLoss())
		defer late.close()
		defer other.close()
		late.fill(client.Queue{Name: "private", Exclusive: true}, 2)
		other.fill(client.Queue{Name: "shared", Durable: true}, 1)
		private := late.consume("private", client.ConsumeOptions{})
		kept := c.next(private, "0")
		first := late.consume("shared", client.ConsumeOptions{})
		stale, second := c.next(first, "0"), other.consume("shared", client.ConsumeOptions{})
		var current *client.Delivery
		late.disappear(c.failOver, 5*time.Second, func() {
			current = c.next(second, "0")
			c.awaitHealthy()
		})
		other.disappear(func() { c.transferTo(newLeader) }, 1500*time.Millisecond, func() {})
		c.expectLoss(losses, 1, "")
		if err := stale.Nack(late.ctx, true); !errors.Is(err, client.ErrStaleDelivery) {
			t.Errorf("requeuing the lost delivery: got %v, want ErrStaleDelivery", err)
		}
		c.check(current.Ack(other.ctx))
		c.check(kept.Ack(late.ctx))
		c.next(private, "1")
		c.expectNothing(first, second, private)
	})
}

func TestClientThatDiesUnderAHealthyLeaderIsNoticedAtOnce(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		var log nodetest.Log
		dying, other := c.dial("dying", client.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))), c.dial("other")
		defer dying.close()
		defer other.close()
		dying.fill(client.Queue{Name: "private", Exclusive: true}, 1)
		dying.fill(client.Queue{Name: "shared", Durable: true}, 1)
		c.next(dying.consume("shared", client.ConsumeOptions{}), "0")
		consumer := other.consume("shared", client.ConsumeOptions{})
		c.failOver() // a resumed session ends like any other
		c.pass(time.Second)
		dying.disappear(dying.reset, time.Second, func() {
			c.pass(100 * time.Millisecond)
			if len(consumer.Deliveries()) != 1 || c.hasQueue("private") {
				t.Error("the session outlasted its connection by 100 ms")
			}
		})
		c.await("the warning", func() bool { return log.Count("lost queues or deliveries", "queues=[private] deliveries=1") == 1 })
	})
}

func TestSessionBecomesResumableWhenTheLevelRises(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		check := (&testCluster{t: t}).check
		c := nodetest.Start(t, 3, func(c *server.Config) {
			if c.Cluster.NodeID == "n3" {
				c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelClients - 1))
			}
		})
		limiting := c.Nodes[2]
		if c.Leader() == limiting {
			limiting.Restart()
		}
		c.AwaitFeatureLevel()
		leader := c.LeaderOf(c.Nodes[:2]...)
		conn, err := client.Dial(t.Context(), []string{leader.NativeAddr()}, client.WithDialer(c.Dialer("client")))
		check(err)
		defer conn.Close(t.Context())
		ch, err := conn.Channel(t.Context())
		check(err)
		_, err = ch.DeclareQueue(t.Context(), client.Queue{Name: "q", Exclusive: true})
		check(err)
		_, err = ch.Publish(t.Context(), "", "q", client.Message{})
		check(err)
		d, err := ch.Get(t.Context(), "q", false)
		check(err)
		limiting.Config.Cluster.MaxFeatureLevel = nil
		limiting.Restart()
		c.Await("the session's record", func() bool { return len(leader.Machine().ClientRecords()) == 1 })
		leader.Kill()
		c.Leader()
		check(d.Ack(t.Context()))
	})
}

func TestDeliveriesCostNoCommand(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker")
		defer g.close()
		g.fill(client.Queue{Name: "q", Durable: true}, 200)
		_, err := g.Get(g.ctx, "q", false)
		c.check(err)
		recorded := c.leader().Machine().ClientRecords()
		before, _ := c.leader().Machine().Applied()
		consumer := g.consume("q", client.ConsumeOptions{})
		c.await("all deliveries", func() bool { return len(consumer.Deliveries()) == 199 })
		if after, _ := c.leader().Machine().Applied(); after-before > 5 {
			t.Errorf("199 deliveries took %d log entries", after-before)
		}
		if now := c.leader().Machine().ClientRecords(); len(now) != 1 || !reflect.DeepEqual(now, recorded) {
			t.Errorf("the record changed from %v to %v", recorded, now)
		}
		g.close()
		c.await("the removal of the record", func() bool { return len(c.leader().Machine().SessionRecords()) == 0 })
	})
}

// The client's connection breaks just as its leader is cut off, so it first reaches that leader again.
func TestIsolatedLeaderCannotEndASession(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker", c.failOnLoss())
		defer g.close()
		g.fill(client.Queue{Name: "q", Exclusive: true}, 1)
		d := c.next(g.consume("q", client.ConsumeOptions{}), "0")
		c.isolate(oldLeader)
		g.reconnect()
		c.pass(5 * time.Second)
		c.check(d.Ack(g.ctx))
	})
}

func TestGetsFromManyQueuesLeaveFewSources(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker", c.failOnLoss())
		defer g.close()
		g.fill(client.Queue{Name: "held", Durable: true}, 1)
		held, err := g.Get(g.ctx, "held", false)
		c.check(err)
		const queues = 300
		for n := range queues {
			name := strconv.Itoa(n)
			g.fill(client.Queue{Name: name}, 0)
			_, err := g.Get(g.ctx, name, false)
			c.check(err)
		}
		if n := len(c.leader().Machine().ClientRecords()[0].Put); n >= queues {
			t.Errorf("the record has %d sources, want fewer than %d", n, queues)
		}
		c.failOver()
		c.check(held.Ack(g.ctx))
	})
}

func TestAbsentClientDelaysNoDeadLetterForLong(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		absent, other := c.dial("absent", client.WithLossHandler(func(client.Loss) {})), c.dial("other")
		defer absent.close()
		defer other.close()
		other.fill(client.Queue{Name: "expired", Durable: true}, 0)
		absent.fill(client.Queue{Name: "private", Exclusive: true, DeadLetter: client.DeadLetter{Queue: "expired"},
			Arguments: map[string]any{"x-message-ttl": time.Second}}, 0)
		absent.consume("private", client.ConsumeOptions{})
		absent.disappear(c.failOver, 5*time.Second, func() {
			other.send("private", "m", nil)
			c.pass(3 * time.Second)
			if c.messages("expired") != 1 {
				t.Error("the message was not dead-lettered after 3 s")
			}
		})
	})
}
