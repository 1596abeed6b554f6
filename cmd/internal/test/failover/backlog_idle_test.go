//go:build processes

package failover

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// TestBacklogIdle measures the cost of an idle node with many queues or many messages: memory, CPU
// time, snapshot duration and restart time after kill -9.
func TestBacklogIdle(t *testing.T) {
	overlap(t)
	type shape struct{ queues, each, deep int } // deep is the length of one additional queue
	shapes := []shape{{100, 10, 20_000}}
	if *long {
		shapes = []shape{{1000, 10, 0}, {10_000, 10, 0}, {10_000, 0, 0}, {100_000, 0, 0}, {10_000, 10, messagesOr(4_900_000)}}
	}
	const size = 256
	for _, s := range shapes {
		t.Run(fmt.Sprintf("%d-queues-of-%d-and-%d", s.queues, s.each, s.deep), func(t *testing.T) {
			c := newCluster(t, 1)
			n := c.nodes[0]
			usual := n.args
			n.args = append(usual, "--snapshot-age", "1s")
			n.Start()
			n.Ready()
			ctx, stop := n.processContext()
			defer stop()
			c.Declare("deep", "other")
			c.declareMany(s.queues, s.each, size)
			if s.deep > 0 {
				c.publishBacklog(ctx, "deep", s.deep, size, 1)
			}
			n.snapshotNow(c)
			n.snapshotNow(c)
			again := n.snapshotNow(c) // this snapshot has to store only the newest message
			_, err := c.Channel().Publish(ctx, "", "other", client.Message{Body: []byte("after the snapshot")})
			c.check(err)
			state := [2]float64{n.Metric("warren_queues"), n.Metric("warren_queue_messages")}

			n.Kill()
			n.args = usual
			began := time.Now()
			n.Start()
			peak := n.sampleRSS()
			n.Ready()
			ready := time.Since(began)
			if now := [2]float64{n.Metric("warren_queues"), n.Metric("warren_queue_messages")}; now != state {
				t.Errorf("queue and message counts were %v before the restart and %v after it", state, now)
			}
			if !n.Logged("restored the state", "phase=snapshot", "percent=100") || !n.Logged("replayed the log", "phase=log", "percent=100") {
				t.Error("the node did not log its startup progress")
			}
			resident, used := n.RSS(), n.usage().CPU
			idle := time.Second
			if *long {
				idle = 10 * time.Second
			}
			sleep(t, idle)
			used = n.usage().CPU - used
			t.Logf("%d queues of %d messages and one of %d: snapshot with one new message took %v; ready "+
				"%v after kill -9, %d MiB resident (peak %d); idle CPU %.2f%%",
				s.queues, s.each, s.deep, again.Round(time.Millisecond), ready.Round(10*time.Millisecond), resident>>20, peak.Peak()>>20,
				100*used.Seconds()/idle.Seconds())
			if *long && ready > 10*time.Second {
				t.Errorf("the restart took %v, want at most 10s", ready)
			}
		})
	}
}

// declareMany concurrently declares numbered durable queues and publishes the same number of
// messages to each.
func (c *cluster) declareMany(queues, each, size int) {
	c.t.Helper()
	numbers := make(chan int)
	var wg sync.WaitGroup
	for range 8 {
		conn := c.Dial()
		defer conn.Close(c.t.Context())
		ch, err := conn.Channel(c.t.Context())
		c.check(err)
		for range 32 {
			wg.Go(func() {
				for i := range numbers {
					name := fmt.Sprintf("queue-%06d", i)
					_, err := ch.DeclareQueue(c.t.Context(), client.Queue{Name: name, Durable: true})
					for range each {
						if err == nil {
							_, err = ch.Publish(c.t.Context(), "", name, client.Message{Body: make([]byte, size)})
						}
					}
					if err != nil {
						c.t.Error(err)
					}
				}
			})
		}
	}
	for i := range queues {
		numbers <- i
	}
	close(numbers)
	wg.Wait()
}

// snapshotNow publishes one message, waits for the snapshot that --snapshot-age triggers, and
// returns that snapshot's duration.
func (n *node) snapshotNow(c *cluster) time.Duration {
	n.t.Helper()
	before := n.Metric("warren_snapshots_total")
	conn := c.Dial()
	defer conn.Close(n.t.Context())
	ch, err := conn.Channel(n.t.Context())
	c.check(err)
	_, err = ch.Publish(n.t.Context(), "", "other", client.Message{Body: []byte("new")})
	c.check(err)
	n.wait(time.Minute, "a snapshot", func() error {
		if n.Metric("warren_snapshots_total") == before {
			return errors.New("no snapshot yet")
		}
		return nil
	})
	return time.Duration(n.Metric("warren_snapshot_duration_seconds") * 1e9)
}
