//go:build processes

package failover

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Operations on a large queue do not delay publishers to another queue. With -long, the queue has a
// million messages and a confirm may take at most 50 ms.
func TestLargeQueue(t *testing.T) {
	const stall = 50 * time.Millisecond
	messages := 20_000
	if *long {
		messages = 1_000_000
	}
	c := startCluster(t, 1)
	c.Declare("large", "doomed", "other")
	c.publishNumbered("large", messages, 16)
	c.publishNumbered("doomed", messages, 16)
	conn, ch := c.dialAMQP(t.Context(), 0)
	defer conn.Close()
	other := c.startProbe("other")
	defer other.Stop()

	other.Measure("baseline")
	for range 20 {
		q, err := ch.QueueDeclarePassive("large", true, false, false, false, nil)
		c.check(err)
		if q.Messages != messages {
			t.Fatalf("the queue has %d messages, want %d", q.Messages, messages)
		}
	}
	worst := other.Measure("queue.declare passive")
	for range 20 {
		m, ok, err := ch.Get("large", true)
		c.check(err)
		if !ok || len(m.Body) != 16 {
			t.Fatal("basic.get did not return a 16-byte message")
		}
	}
	worst = max(worst, other.Measure("basic.get"))
	count, err := ch.QueuePurge("large", false)
	c.check(err)
	if count != messages-20 {
		t.Errorf("purged %d messages, want %d", count, messages-20)
	}
	worst = max(worst, other.Measure("queue.purge"))
	count, err = ch.QueueDelete("doomed", false, false, false)
	c.check(err)
	if count != messages {
		t.Errorf("queue.delete reported %d messages, want %d", count, messages)
	}
	if worst = max(worst, other.Measure("queue.delete")); *long && worst > stall {
		t.Errorf("a publisher to another queue waited %v for a confirm", worst)
	}
}

// probe publishes to a queue, one message at a time, and measures the confirm latency.
type probe struct {
	t      *testing.T
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	published int           // guarded by mu
	slowest   time.Duration // longest confirm latency in the current measurement; guarded by mu
}

func (c *cluster) startProbe(queue string) *probe {
	ctx, cancel := context.WithCancel(c.t.Context())
	p := &probe{t: c.t, cancel: cancel}
	conn, ch := c.dialAMQP(ctx, 0)
	c.check(ch.Confirm(false))
	p.wg.Go(func() {
		defer conn.Close()
		for ctx.Err() == nil {
			began := time.Now()
			confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte("x")})
			if err == nil {
				_, err = confirm.WaitContext(ctx)
			}
			if err != nil {
				if ctx.Err() == nil {
					c.t.Errorf("probe publish: %v", err)
				}
				return
			}
			p.mu.Lock()
			p.published++
			p.slowest = max(p.slowest, time.Since(began))
			p.mu.Unlock()
		}
	})
	return p
}

// Measure waits for 100 more confirms, then logs and returns the longest latency since the previous
// call.
func (p *probe) Measure(what string) time.Duration {
	p.t.Helper()
	p.mu.Lock()
	target := p.published + 100
	p.mu.Unlock()
	await(p.t, 30*time.Second, "100 confirms", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.published < target {
			return fmt.Errorf("%d of %d", p.published, target)
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	slowest := p.slowest
	p.slowest = 0
	p.t.Logf("%s: the slowest confirm on another queue took %v", what, slowest.Round(10*time.Microsecond))
	return slowest
}

func (p *probe) Stop() { p.cancel(); p.wg.Wait() }
