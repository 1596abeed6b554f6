package resume

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// poisonedQueue sets the default delivery limit to 2, and declares the queue "jobs" with two jobs.
func (c *testCluster) poisonedQueue(g *goClient, arguments map[string]any) {
	operator := c.operate()
	defer operator.Close()
	_, err := operator.PutParameter(g.ctx, "", fsm.DeliveryLimitParameter, "2")
	c.check(err)
	g.fill(client.Queue{Name: "jobs", Durable: true, Arguments: arguments}, 2)
}

// failFirstJob requeues the first job of the queue until the second one comes, at most ten times.
func (g *goClient) failFirstJob() (failures int) {
	for ; failures < 10; failures++ {
		d, err := g.Get(g.ctx, "jobs", false)
		if d == nil {
			g.c.t.Fatalf("got no job, and the error %v", err)
		}
		if string(d.Body) != "0" {
			g.c.check(d.Ack(g.ctx))
			break
		}
		g.c.check(d.Nack(g.ctx, true))
	}
	return failures
}

func TestDefaultDeliveryLimitAppliesToQuorumQueuesWithADeadLetterExchange(t *testing.T) {
	const kind, exchange, limit = "x-queue-type", "x-dead-letter-exchange", "x-delivery-limit"
	for name, test := range map[string]struct {
		arguments map[string]any
		failures  int
	}{
		"quorum":      {map[string]any{kind: "quorum", exchange: "amq.fanout"}, 3},
		"own limit":   {map[string]any{kind: "quorum", exchange: "amq.fanout", limit: 4}, 5},
		"unlimited":   {map[string]any{kind: "quorum", exchange: "amq.fanout", limit: -1}, 10},
		"no exchange": {map[string]any{kind: "quorum"}, 10},
		"classic":     {map[string]any{kind: "classic", exchange: "amq.fanout"}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				g := c.dial("worker")
				defer g.close()
				c.poisonedQueue(g, test.arguments)
				if got := g.failFirstJob(); got != test.failures {
					t.Errorf("the first job failed %d times, want %d", got, test.failures)
				}
			})
		})
	}
}

func TestDefaultDeliveryLimitDropsNoMessage(t *testing.T) {
	// Each case returns what lets the dead letter reach the queue "target".
	for name, prepare := range map[string]func(g *goClient) (repair func()){
		"missing queue": func(g *goClient) func() {
			return func() { g.fill(client.Queue{Name: "target", Durable: true}, 0) }
		},
		"full queue": func(g *goClient) func() {
			g.fill(client.Queue{Name: "target", Durable: true,
				Arguments: map[string]any{"x-max-length": 1, "x-overflow": "reject-publish"}}, 1)
			return func() {
				_, err := g.Get(g.ctx, "target", true)
				g.c.check(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				g := c.dial("worker")
				defer g.close()
				repair := prepare(g)
				c.poisonedQueue(g, map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
					"x-dead-letter-routing-key": "target"})
				g.failFirstJob()
				c.pass(time.Second)
				c.failOver()
				c.pass(time.Second)
				repair()
				if d := c.next(g.consume("target", client.ConsumeOptions{}), "0"); d.Headers["x-first-death-reason"] != "delivery_limit" {
					t.Errorf("got the headers %v, want those of a dead letter", d.Headers)
				}
			})
		})
	}
}

// A common retry topology, in which the message would otherwise be dropped as a cycle.
func TestMessageOverTheDefaultLimitReturnsFromARetryQueue(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker")
		defer g.close()
		g.fill(client.Queue{Name: "wait", Durable: true,
			Arguments: map[string]any{"x-message-ttl": time.Second, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "jobs"}}, 0)
		c.poisonedQueue(g, map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "wait"})
		for round := range 3 {
			if got := g.failFirstJob(); got != 3 {
				t.Fatalf("round %d: the job failed %d times, want 3", round, got)
			}
			c.expectStored("wait", 1)
			c.expectStored("jobs", 1)
			g.send("jobs", "1", nil)
		}
	})
}

func TestWaitingDeadLetterOutlastsAHigherLimitAndIfEmpty(t *testing.T) {
	for _, limit := range []int{-1, 3, 100} {
		t.Run(strconv.Itoa(limit), func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				g := c.dial("worker")
				defer g.close()
				c.poisonedQueue(g, map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
					"x-dead-letter-routing-key": "target"})
				g.failFirstJob()
				c.check(g.conn.PutPolicy(g.ctx, client.Policy{Name: "p", Pattern: "jobs", Definition: map[string]any{"delivery-limit": limit}}))
				c.pass(time.Minute)
				if _, err := g.DeleteQueue(g.ctx, "jobs", false, true); !errors.Is(err, client.ErrPreconditionFailed) {
					t.Fatalf("deleting the queue if it is empty gave the error %v", err)
				}
				g.fill(client.Queue{Name: "target", Durable: true}, 0)
				c.pass(time.Minute)
				c.expectStored("target", 1)
			})
		})
	}
}
