package faults

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/simulation"
	"github.com/warrenmq/warren/client"
)

// The publisher sends a message every publishInterval. One in keptEvery goes to keptQueue, which
// only grows. The rest go to liveQueue, which is consumed.
const (
	keptQueue       = "kept"
	liveQueue       = "live"
	keptEvery       = 15
	publishInterval = 20 * time.Millisecond
)

// traffic runs a publisher and a consumer on a cluster and records what they observe. It is safe
// for concurrent use.
type traffic struct {
	cluster        *simulation.Cluster
	stopPublishing context.CancelFunc // stops the publisher after its current publish
	stopConsuming  context.CancelFunc // stops the consumer
	cancelPublish  context.CancelFunc // cancels the publish in flight
	done           sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	kept      []string   // confirmed bodies in keptQueue, in order
	live      map[int]bool
	delivered map[int]int
	problems  []string
}

// bodyText returns the body of the nth message.
func bodyText(n int) string {
	return fmt.Sprintf("m%d|%s", n, strings.Repeat(string(rune('a'+n%26)), 100+n%7*300))
}

func parseBody(body []byte) (n int, ok bool) {
	_, err := fmt.Sscanf(string(body), "m%d|", &n)
	return n, err == nil && bodyText(n) == string(body)
}

func (t *traffic) violation(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.problems = append(t.problems, fmt.Sprintf(format, args...))
}

func dial(ctx context.Context, c *simulation.Cluster, name string) (*client.Connection, *client.Channel, error) {
	conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach(name).Dial), client.WithLogger(c.Log.With("host", name)))
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel(ctx)
	return conn, ch, err
}

func startTraffic(c *simulation.Cluster) (*traffic, error) {
	t := &traffic{cluster: c, live: map[int]bool{}, delivered: map[int]int{}}
	var publishing, consuming, confirmCtx context.Context
	confirmCtx, t.cancelPublish = context.WithCancel(context.Background())
	publishing, t.stopPublishing = context.WithCancel(context.Background())
	consuming, t.stopConsuming = context.WithCancel(context.Background())
	forming, cancel := context.WithTimeout(publishing, time.Minute)
	defer cancel()
	conn, ch, err := dial(forming, c, "p1")
	if err != nil {
		return nil, err
	}
	for _, q := range []string{keptQueue, liveQueue} {
		if _, err := ch.DeclareQueue(forming, client.Queue{Name: q, Durable: true}); err != nil {
			return nil, err
		}
	}
	consumerConn, consumerCh, err := dial(forming, c, "c1")
	if err != nil {
		return nil, err
	}
	t.done.Go(func() {
		defer drop(conn)
		t.publish(publishing, confirmCtx, ch)
	})
	t.done.Go(func() {
		defer drop(consumerConn)
		t.consume(consuming, consumerCh)
	})
	return t, nil
}

// drop closes a connection without waiting for the broker.
func drop(conn *client.Connection) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = conn.Close(ctx)
}

// publish publishes until ctx is done. It waits for the publish in flight until confirmCtx is done,
// so that no outcome is left unknown.
func (t *traffic) publish(ctx, confirmCtx context.Context, ch *client.Channel) {
	for n := 1; ctx.Err() == nil; n++ {
		queue := liveQueue
		if n%keptEvery == 0 {
			queue = keptQueue
		}
		t.mu.Lock()
		if queue == liveQueue {
			t.live[n] = false
		}
		t.mu.Unlock()
		if _, err := ch.Publish(confirmCtx, "", queue, client.Message{Body: []byte(bodyText(n))}); err != nil {
			t.violation("publish %d: %v", n, err)
			return
		}
		t.mu.Lock()
		if queue == keptQueue {
			t.kept = append(t.kept, bodyText(n))
		} else {
			t.live[n] = true
		}
		t.mu.Unlock()
		select {
		case <-time.After(publishInterval):
		case <-ctx.Done():
		}
	}
}

func (t *traffic) consume(ctx context.Context, ch *client.Channel) {
	if err := ch.Qos(ctx, 20, false); err != nil {
		t.violation("qos: %v", err)
		return
	}
	consumer, err := ch.Consume(ctx, liveQueue, client.ConsumeOptions{})
	if err != nil {
		t.violation("consume: %v", err)
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case d, ok := <-consumer.Deliveries():
			if !ok {
				t.violation("the consumer stopped: %v", consumer.Err())
				return
			}
			t.record(d)
			_ = d.Ack(ctx)
		}
	}
}

func (t *traffic) record(d *client.Delivery) {
	n, ok := parseBody(d.Body)
	t.mu.Lock()
	defer t.mu.Unlock()
	_, sent := t.live[n]
	switch {
	case !ok || !sent:
		t.problems = append(t.problems, fmt.Sprintf("got a message that was never published to this queue: %.40q", d.Body))
	case t.delivered[n] > 0 && !d.Redelivered:
		t.problems = append(t.problems, fmt.Sprintf("message %d was redelivered without the flag", n))
	}
	t.delivered[n]++
}

// missing returns the confirmed messages that have not been delivered yet.
func (t *traffic) missing() (all []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range slices.Sorted(maps.Keys(t.live)) {
		if t.live[n] && t.delivered[n] == 0 {
			all = append(all, n)
		}
	}
	return all
}

// confirmed returns the bodies that keptQueue must hold, in order.
func (t *traffic) confirmed() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.kept)
}

// violations returns the violations observed so far.
func (t *traffic) violations() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.problems)
}
