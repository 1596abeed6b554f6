//go:build processes

package failover

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// A large queue without consumers slows down neither snapshots nor restarts.
func TestBacklog(t *testing.T) {
	const stall, restart = 50 * time.Millisecond, 5 * time.Second // enforced only with -long
	messages := 20_000
	if *long {
		messages = 1_000_000
	}
	c := startCluster(t, 3, "--snapshot-log-bytes", "8MiB")
	c.Declare("backlog", "other")
	c.publishNumbered("backlog", messages, 1024)
	leader := c.Leader()
	c.forceSnapshots(leader, 2) // moves the backlog into message files
	c.AwaitConverged()
	before := leader.bytesUnder("messages")
	slowest, others := c.forceSnapshots(leader, 2)
	wrote := leader.bytesUnder("messages") - before
	t.Logf("%d messages, %d MiB of message files; snapshot took %v, slowest concurrent publish "+
		"%v; wrote %d KiB of files for %d KiB published",
		messages, before>>20, time.Duration(leader.Metric("warren_snapshot_duration_seconds")*1e9).Round(10*time.Microsecond),
		slowest.Round(10*time.Microsecond), wrote>>10, others>>10)
	if wrote > others+others/4 { // the margin covers messages that were still in memory
		t.Errorf("snapshots wrote %d bytes for %d bytes of new messages: old bodies were rewritten", wrote, others)
	}
	if *long && slowest > stall {
		t.Errorf("a publish took %v during a snapshot", slowest)
	}

	follower := c.Followers()[0]
	follower.Kill()
	began := time.Now()
	follower.Start()
	follower.Ready()
	took := time.Since(began)
	t.Logf("a follower was ready %v after starting, with %d MiB resident", took.Round(time.Millisecond), follower.RSS()>>20)
	if *long && took > restart {
		t.Errorf("the restart took %v, want at most %v", took, restart)
	}
	c.AwaitConverged()
	if depth := c.Depth("backlog"); depth != uint64(messages) {
		t.Errorf("the queue has %d messages, want %d", depth, messages)
	}
}

// forceSnapshots publishes to the queue "other" until n has taken the given number of snapshots. It
// returns the longest confirm latency and the number of bytes published.
func (c *cluster) forceSnapshots(n *node, more int) (slowest time.Duration, bytes int64) {
	c.t.Helper()
	ch := c.Channel()
	at, body := n.Metric("warren_snapshot_index"), make([]byte, 64<<10)
	for more > 0 {
		for range 16 {
			began := time.Now()
			_, err := ch.Publish(c.t.Context(), "", "other", client.Message{AllowUnroutable: true, Body: body})
			c.check(err)
			slowest = max(slowest, time.Since(began))
			bytes += int64(len(body)) + 1024
		}
		if now := n.Metric("warren_snapshot_index"); now != at {
			more, at = more-1, now
		}
		if bytes > 128<<20 {
			c.t.Fatal("no snapshot was taken")
		}
	}
	return slowest, bytes
}
