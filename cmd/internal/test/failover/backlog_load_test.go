//go:build processes

package failover

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
)

var messagesFlag = flag.Int("messages", 0, "number of messages that the backlog tests publish (0 for each test's default)")

var sizeFlag = flag.Int("size", 0, "body size in bytes for TestBacklogMemory and TestBacklogSurvivors (0 for each test's default)")

// messagesOr returns the value of -messages, or fallback if the flag is not set.
func messagesOr(fallback int) int {
	if *messagesFlag > 0 {
		return *messagesFlag
	}
	return fallback
}

// publishBacklog publishes numbered messages as fast as they are confirmed. It splits them into
// equal parts and returns the confirm rate of each part, and the longest gap between confirms.
func (c *cluster) publishBacklog(ctx context.Context, queue string, messages, size, parts int) (rates []float64, slowest time.Duration) {
	c.t.Helper()
	ch, err := c.Dial(client.WithPublishWindow(4096, 32<<20)).Channel(c.t.Context())
	c.check(err)
	confirms := make(chan *client.Confirm, 8192) // closed by the publisher
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() {
		defer close(confirms)
		for i := range messages {
			confirm, err := ch.PublishAsync(ctx, "", queue, client.Message{Body: message{0, uint32(i)}.body(size)})
			if err != nil {
				c.t.Errorf("publish %d: %v", i, err)
				return
			}
			confirms <- confirm
		}
	})
	began, n := time.Now(), 0
	last := began
	for confirm := range confirms {
		if _, err := confirm.Wait(ctx); err != nil {
			cancel()
			c.t.Errorf("message %d: %v", n, err)
		}
		now := time.Now()
		slowest, last = max(slowest, now.Sub(last)), now
		n++
		if n%(messages/parts) == 0 {
			rates = append(rates, float64(messages/parts)/now.Sub(began).Seconds())
			began = now
		}
	}
	if n != messages {
		c.t.FailNow()
	}
	return rates, slowest
}

// drain is a group of consumers that empties a queue of numbered messages.
type drain struct {
	c      *cluster
	queue  string
	cancel context.CancelFunc
	ctx    context.Context
	wg     sync.WaitGroup
	done   chan struct{} // closed when every message has been delivered
	all    []*client.Consumer

	mu   sync.Mutex
	seen []bool // guarded by mu
	left int    // guarded by mu
}

// startDrain starts consumers that expect the given number of messages from a queue.
func (c *cluster) startDrain(ctx context.Context, queue string, messages, consumers int) *drain {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	k := &drain{c: c, queue: queue, ctx: ctx, cancel: cancel, done: make(chan struct{}), seen: make([]bool, messages), left: messages}
	for range consumers {
		ch := c.Channel()
		c.check(ch.Qos(ctx, 2000, false))
		consumer, err := ch.Consume(ctx, queue, client.ConsumeOptions{})
		c.check(err)
		k.all = append(k.all, consumer)
		k.wg.Go(func() { k.consume(consumer) })
	}
	return k
}

func (k *drain) consume(consumer *client.Consumer) {
	before := int64(-1)
	for d, err := range consumer.All(k.ctx) {
		if err != nil {
			if k.ctx.Err() == nil {
				k.c.t.Errorf("the consumer stopped: %v", err)
			}
			return
		}
		m, err := messageOf(d.Body)
		if err == nil && int64(m.number) < before {
			err = fmt.Errorf("message %d was delivered after message %d", m.number, before)
		}
		if err == nil {
			before = int64(m.number)
			err = d.AckAsync()
		}
		if err == nil {
			err = k.record(m)
		}
		if err != nil {
			k.c.t.Error(err)
			k.cancel()
			return
		}
	}
}

func (k *drain) record(m message) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if int(m.number) >= len(k.seen) || k.seen[m.number] {
		return fmt.Errorf("message %d was delivered twice or never published", m.number)
	}
	k.seen[m.number] = true
	k.left--
	if k.left == 0 {
		close(k.done)
	}
	return nil
}

// Wait waits until every message has been acknowledged. Each must be delivered exactly once, and in
// order for each consumer.
func (k *drain) Wait() {
	k.c.t.Helper()
	defer k.wg.Wait()
	defer k.cancel()
	select {
	case <-k.done:
	case <-k.ctx.Done():
		k.c.t.Fatalf("%d of %d messages were not delivered", k.left, len(k.seen))
	}
	await(k.c.t, 20*time.Second, "all messages to be acknowledged", func() error {
		if depth := k.c.Depth(k.queue); depth > 0 {
			return fmt.Errorf("%d messages remain", depth)
		}
		return nil
	})
	for _, consumer := range k.all {
		k.c.check(consumer.Cancel(k.c.t.Context()))
	}
}
