package server_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// removingCluster has files that are large enough to be freed in steps.
type removingCluster struct {
	*smallDisks
	leader *nodetest.Node
	client *amqptest.Conn
	steps  map[string]*atomic.Int64 // truncations of removed files, by node
}

func startRemoving(t *testing.T) *removingCluster {
	r := &removingCluster{smallDisks: new(smallDisks), steps: map[string]*atomic.Int64{}}
	r.testCluster = startNodes(t, 3, r.log.Capture, func(c *server.Config) {
		steps := new(atomic.Int64)
		r.steps[c.Cluster.NodeID] = steps
		c.Cluster.SegmentBytes, c.Cluster.SnapshotRate = 4<<20, cluster.MinSnapshotRate
		c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
			if op == vfs.OpTruncate && strings.Contains(name, "/removed/") {
				steps.Add(1)
			}
			return call(size)
		})
	})
	r.leader = r.Leader()
	r.AwaitFeatureLevel()
	r.client = r.dial(r.leader)
	return r
}

// largeBodies returns 12 MiB in distinct bodies.
func largeBodies(name string) (bodies []string) {
	for i := range 48 {
		bodies = append(bodies, strings.Repeat(fmt.Sprintf("%-12s%4d", name, i), 16<<10))
	}
	return bodies
}

// snapshot takes enough snapshots to remove every file that nothing uses.
func (r *removingCluster) snapshot() {
	r.t.Helper()
	for range 4 {
		r.client.Fill("tick", "tick")
		succeed(r.t, r.leader.Node().Snapshot())
	}
}

func (r *removingCluster) fill(queue *amqp091.QueueDeclare, bodies []string) *amqptest.Channel {
	ch := r.client.Channel(1)
	ch.Queue("tick")
	ch.Declare(queue)
	r.client.Fill(queue.Queue, bodies...)
	r.snapshot()
	r.awaitFreed()
	r.steps[r.leader.ID].Store(0)
	return ch
}

func (r *removingCluster) waits() bool {
	_, page := r.get(r.leader, "/metrics")
	return !strings.Contains(page, "\nwarren_disk_removed_bytes 0\n")
}

func (r *removingCluster) awaitFreed() {
	r.t.Helper()
	r.Await("the removed files to be freed", func() bool { return !r.waits() })
}

// expectSteps waits until the leader has truncated and freed files, and checks that no node has
// met a truncated one.
func (r *removingCluster) expectSteps() {
	r.t.Helper()
	r.Await("a step on the leader", func() bool { return r.steps[r.leader.ID].Load() > 0 })
	r.awaitFreed()
	r.AwaitConvergence()
	if n := r.log.Count("level=ERROR") + r.log.Count("corrupt") + r.log.Count("could not free"); n > 0 {
		r.t.Errorf("the log has %d unexpected lines:\n%s", n, &r.log)
	}
}

func TestMetricShowsRemovedFiles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRemoving(t)
		r.purgeForGood(r.fill(amqptest.Quorum("q"), largeBodies("q")))
		r.snapshot()
		if !r.waits() {
			t.Error("no removed bytes wait after a purge")
		}
		r.expectSteps()
	})
}

func TestBackupContinuesWhileItsFilesAreRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, bodies := startRemoving(t), largeBodies("q")
		ch := r.fill(amqptest.Quorum("q"), bodies)
		in, out := io.Pipe()
		defer in.Close()
		go func() {
			out.CloseWithError(r.leader.Broker().Backup(t.Context(), auth.Embedded(""), broker.Client{}, out))
		}()
		var file bytes.Buffer
		_, err := io.CopyN(&file, in, 1<<20)
		succeed(t, err)

		r.purgeForGood(ch)
		r.snapshot()
		r.awaitFreed()
		_, err = io.Copy(&file, in)
		succeed(t, err)
		for i, body := range bodies {
			if !bytes.Contains(file.Bytes(), []byte(body[:64])) {
				t.Fatalf("the backup lacks message %d", i)
			}
		}
		r.expectSteps()
	})
}

func TestSnapshotTransferContinuesWhileItsFilesAreRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := startRemoving(t)
		away := r.Followers()[0]
		away.Stop()
		ch := r.fill(amqptest.Quorum("q"), largeBodies("passing"))
		r.purgeForGood(ch)
		r.client.Fill("q", largeBodies("sent")...)
		r.snapshot()
		r.awaitFreed()
		r.steps[r.leader.ID].Store(0)
		away.Restart()
		r.Await("the transfer", func() bool { return r.log.Count(sentSnapshot) > 0 })
		<-time.After(time.Second)

		r.purgeForGood(ch)
		r.snapshot()
		r.awaitFreed()
		if away.Node().Stats().SnapshotIndex > 0 {
			t.Fatal("the transfer ended before the purge")
		}
		r.AwaitConvergence()
		if n := r.log.Count(sentSnapshot); n != 1 {
			t.Errorf("the leader sent %d snapshots, want 1", n)
		}
		r.snapshot()
		r.expectSteps()
	})
}

func TestStreamReaderContinuesWhileItsFilesAreRemoved(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, old, newer := startRemoving(t), largeBodies("old"), largeBodies("new")
		r.fill(&amqp091.QueueDeclare{Queue: "s", Durable: true, Arguments: amqptest.Table(t,
			amqp091.Map{"x-queue-type": "stream", "x-max-length-bytes": int64(13 << 20)})}, old)
		reader := r.dial(r.leader).Channel(1)
		reader.Qos(1, false)
		reader.ConsumeWith(&amqp091.BasicConsume{Queue: "s", Arguments: amqptest.Table(t, amqp091.Map{"x-stream-offset": "first"})})
		d := reader.Deliver()

		r.client.Fill("s", newer...)
		r.snapshot()
		r.expectSteps()
		for d.Text() != newer[0] { // retention has removed most of the old messages
			if !slices.Contains(old, d.Text()) {
				t.Fatalf("got %.16q, which is not an old message", d.Text())
			}
			reader.Ack(d.Tag, false)
			d = reader.Deliver()
		}
		for _, want := range newer[1:] {
			reader.Ack(d.Tag, false)
			if d = reader.Deliver(); d.Text() != want {
				t.Fatalf("got %.16q, want %.16q", d.Text(), want)
			}
		}
	})
}
