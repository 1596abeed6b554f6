package amqp_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Field report 29: a get, and the count of a passive declaration, see what another connection has
// published without confirms.
func TestGetSeesPublishesOfOtherConnections(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		for _, m := range []*nodetest.Node{c.Leader(), c.Followers()[0]} {
			_, publisher := c.dial(m)
			_, getter := c.dial(m)
			q := publisher.Queue(m.ID)
			for i := range 10 {
				body := fmt.Sprint(i)
				if i%2 == 1 { // the publish waits in the front end for these requests
					for range 3 {
						publisher.Send(&amqp091.QueueBind{Queue: q, Exchange: "amq.direct", RoutingKey: body, NoWait: true})
					}
				}
				publisher.Put("", q, body)
				advance(nodetest.Latency / 2)
				if i%4 < 2 {
					if ready := getter.Look(q).MessageCount; ready != 1 {
						t.Fatalf("try %d through %s: the queue has %d messages, want 1", i, m.ID, ready)
					}
				}
				if d := getter.Get(q, true); d == nil || d.Text() != body {
					t.Fatalf("try %d through %s: got %v, want %s", i, m.ID, d, body)
				}
			}
		}
	})
}

func TestGetDoesNotWaitForBlockedPublishers(t *testing.T) {
	t.Parallel()
	var used atomic.Uint64
	watermarks := broker.Watermarks{MemoryUsed: used.Load, MaxMemory: 1000}
	inVirtualTimeWith(t, watermarks, func(t *testing.T, connect func() *amqptest.Conn) {
		a, b := connect(), connect()
		a.Open(amqptest.Options{})
		b.Open(amqptest.Options{})
		publisher, getter := a.Channel(1), b.Channel(1)
		q := getter.Queue("q")
		used.Store(2000)
		advance(2 * time.Second)
		publisher.Put("", q, "blocked")
		expectBlocked(a)
		start := time.Now()
		if d := getter.Get(q, true); d != nil || time.Since(start) > deadlineSlack() {
			t.Errorf("got %v after %v, want no message at once", d, time.Since(start))
		}
	})
}
