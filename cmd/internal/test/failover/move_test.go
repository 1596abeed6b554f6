//go:build processes

package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// moveCount is the number of messages that the test moves.
const moveCount = 10_000

// Moving messages between two queues completes although leaders are killed, and leaves each message
// in exactly one queue, in order. The same holds for both queues if the client cancels the move.
func TestLeaderIsKilledDuringMove(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("from", "to")
	c.publishNumbered("from", moveCount, 1000)

	conn := c.Dial()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var killing sync.WaitGroup
	kills := 0
	tally, err := conn.Move(ctx, client.Move{Queue: "from", Target: native.MoveToQueue, To: "to"}, func(t client.Tally) {
		if kills < 3 && t.Moved >= uint64(kills+1)*moveCount/5 {
			kills++
			killing.Wait()
			leader := c.Leader()
			later := time.Duration(kills) * 3 * time.Millisecond
			killing.Go(func() { // kill the leader while the next batch is being moved
				sleep(c.t, later)
				leader.Kill()
				leader.Start()
			})
		}
	})
	killing.Wait()
	c.check(err)
	if kills == 0 {
		t.Fatal("the move finished before a leader was killed")
	}
	c.Ready()
	t.Logf("%d leaders killed; the move reported %d of %d messages", kills, tally.Moved, moveCount)
	if left := c.numbers("from"); len(left) > 0 {
		t.Errorf("%d messages remain in the source queue", len(left))
	}
	c.expectEachOnce("to")

	steps := 0
	moving, stop := context.WithCancel(t.Context())
	tally, err = conn.Move(moving, client.Move{Queue: "to", Target: native.MoveToQueue, To: "from"}, func(client.Tally) {
		steps++
		if steps == 1 {
			time.AfterFunc(time.Millisecond, stop) // cancel while the next batch is being moved
			return
		}
		<-moving.Done() // wait for the cancellation, so that the move cannot finish first
	})
	if !errors.Is(err, context.Canceled) || tally.Moved == 0 || tally.Moved == moveCount {
		t.Fatalf("the move returned after %d messages with %v, want a partial, cancelled move", tally.Moved, err)
	}
	c.expectEachOnce("from", "to")
	c.AwaitConverged()
}

// publishNumbered publishes messages whose bodies start with their number, and waits for the
// confirms.
func (c *cluster) publishNumbered(queue string, count, size int) {
	c.t.Helper()
	ch := c.Channel()
	var confirms []*client.Confirm
	for i := range count {
		body := make([]byte, size)
		copy(body, fmt.Sprintf("%06d", i))
		f, err := ch.PublishAsync(c.t.Context(), "", queue, client.Message{Body: body})
		c.check(err)
		confirms = append(confirms, f)
	}
	for _, f := range confirms {
		_, err := f.Wait(c.t.Context())
		c.check(err)
	}
}

// numbers returns the numbers of the messages in a queue, in queue order.
func (c *cluster) numbers(queue string) (list []int) {
	c.t.Helper()
	c.check(c.Dial().Peek(c.t.Context(), queue, client.Peek{Truncate: 6}, func(p *client.Peeked) error {
		var n int
		_, err := fmt.Sscanf(string(p.Body), "%06d", &n)
		list = append(list, n)
		return err
	}))
	return list
}

// expectEachOnce checks that the queues together hold each message once, and that each queue is in
// order. It retries, because the last step of a cancelled move may still be in flight.
func (c *cluster) expectEachOnce(queues ...string) {
	c.t.Helper()
	await(c.t, 20*time.Second, "each message to be in exactly one queue", func() error {
		var all []int
		for _, q := range queues {
			list := c.numbers(q)
			if !slices.IsSorted(list) {
				c.t.Fatalf("the messages of queue %s are not in order", q)
			}
			all = append(all, list...)
		}
		slices.Sort(all)
		if n := len(slices.Compact(slices.Clone(all))); n != moveCount || len(all) != moveCount {
			return fmt.Errorf("queues %v have %d messages, %d of them distinct, want %d", queues, len(all), n, moveCount)
		}
		return nil
	})
}
