//go:build processes

package failover

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// checkedQueue is a queue of numbered messages whose whole content is verified.
type checkedQueue struct {
	name      string
	size      func(number int) int
	published int
}

func (q *checkedQueue) body(number int) []byte {
	return ledger.Body(strconv.Itoa(number), q.size(number))
}

// publishChecked publishes the next count messages, and waits for their confirms.
func (c *cluster) publishChecked(q *checkedQueue, count int) {
	c.t.Helper()
	conn, ctx := c.Dial(), c.t.Context()
	defer conn.Close(ctx)
	ch, err := conn.Channel(ctx)
	c.check(err)
	confirms := make([]*client.Confirm, count)
	for i := range confirms {
		confirms[i], err = ch.PublishAsync(ctx, "", q.name, client.Message{Body: q.body(q.published)})
		c.check(err)
		q.published++
	}
	for _, confirm := range confirms {
		_, err := confirm.Wait(ctx)
		c.check(err)
	}
}

// expectChecked drains a queue that must hold exactly the messages 0, step, 2*step and so on.
func (c *cluster) expectChecked(q *checkedQueue, step int) {
	c.t.Helper()
	ch := c.Channel()
	for number := 0; number < q.published; number += step {
		d, err := ch.Get(c.t.Context(), q.name, true)
		c.check(err)
		if d == nil || !bytes.Equal(d.Body, q.body(number)) {
			c.t.Fatalf("message %d of %s is missing or has changed", number, q.name)
		}
	}
	if d, err := ch.Get(c.t.Context(), q.name, true); d != nil || err != nil {
		c.t.Errorf("%s is not empty after its last message (error %v)", q.name, err)
	}
}

// killAndRestart kills all nodes, so that every later delivery comes from a disk.
func (c *cluster) killAndRestart() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.Kill()
	}
	c.Start(c.nodes...)
	c.Ready()
}

// A backlog of 2 GiB is drained except for every thousandth message. The test checks the disk space
// that the rest keeps in use, and verifies it after a restart.
func TestBacklogSurvivors(t *testing.T) {
	if !*long {
		t.Skip("needs -long")
	}
	const step = 1000
	const quiet = 25 * time.Second // the snapshots that free space are 10 s apart
	size := cmp.Or(*sizeFlag, 64<<10)
	q := &checkedQueue{name: "backlog", size: func(int) int { return size }}
	c := startCluster(t, 3)
	c.Declare(q.name)
	report := func(when string) {
		for _, n := range c.nodes {
			t.Logf("%s: %s uses %d MiB", when, n.id, n.diskBytes()>>20)
		}
	}
	report("empty")
	c.publishChecked(q, messagesOr(2<<30/size))
	c.AwaitConverged()
	report(fmt.Sprintf("%d messages, %d MiB", q.published, q.published*size>>20))

	left := c.thinOut(q, step)
	drained, shrunk := time.Now(), time.Now()
	for last := map[*node]int64{}; time.Since(shrunk) < quiet; sleep(t, time.Second) {
		for _, n := range c.nodes {
			now := n.diskBytes()
			if now < last[n] {
				shrunk = time.Now()
			}
			last[n] = now
		}
	}
	report(fmt.Sprintf("%d messages, %d KiB, %v after the drain", left, left*size>>10, shrunk.Sub(drained).Round(time.Second)))
	for _, n := range c.nodes {
		if bound := int64(2*left*size + 400<<20); n.diskBytes() > bound { // as docs/operate/disks.md states
			t.Errorf("%s uses more than %d MiB", n.id, bound>>20)
		}
	}
	c.killAndRestart()
	report("restarted")
	c.expectChecked(q, step)
}

// thinOut consumes a queue, but returns the messages 0, step, 2*step and so on to it.
func (c *cluster) thinOut(q *checkedQueue, step int) (left int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Minute)
	defer cancel()
	left = (q.published + step - 1) / step
	conn := c.Dial()
	ch, err := conn.Channel(ctx)
	c.check(err)
	c.check(ch.Qos(ctx, uint32(left+200), false))
	consumer, err := ch.Consume(ctx, q.name, client.ConsumeOptions{})
	c.check(err)
	number := 0
	for d, err := range consumer.All(ctx) {
		c.check(err)
		if !bytes.Equal(d.Body, q.body(number)) {
			c.t.Fatalf("message %d is missing or has changed (redelivered: %t)", number, d.Redelivered)
		}
		if number%step != 0 {
			c.check(d.AckAsync())
		}
		number++
		if number == q.published {
			break
		}
	}
	c.check(conn.Close(ctx))
	return left
}
