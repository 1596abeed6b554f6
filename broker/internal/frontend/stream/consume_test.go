package stream_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

func TestStartPositionsAndCredit(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "a", "b")
		pass(2 * time.Second)
		between := time.Now().Add(-time.Second).UnixMilli()
		c.write("s", "c", "d")
		c.expectStream(first, "chunk 0 at 0 [a b]", "chunk 0 at 2 [c d]")
		c.expectStream(streamtest.At(1), "chunk 0 at 1 [b]", "chunk 0 at 2 [c d]")
		c.expectStream(streamarg.OffsetSpec{Type: streamarg.AtTimestamp, Value: between}, "chunk 0 at 2 [c d]")
		c.expectStream(streamarg.OffsetSpec{Type: streamarg.LastOffset}, "chunk 0 at 3 [d]")

		c.ok(a.Subscribe(1, "s", first, 1))
		a.expect("chunk 1 at 0 [a b]")
		c.ok(a.Subscribe(2, "s", next, 5))
		c.ok(a.Subscribe(3, "s", streamtest.At(1<<63), 0))
		c.refused(a.Subscribe(2, "s", next, 5), frame.SubscriptionExists)
		c.write("s", "e")
		a.expect("chunk 2 at 4 [e]")
		a.Credit(3, 1)
		a.expect("chunk 3 at 4 [e]")
		c.ok(a.Unsubscribe(1))
		a.Credit(1, 1)
		a.expect("credit 1 4")
	})
}

// Clients count offsets from the first of a chunk.
func TestFiltersEndChunksAtGaps(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "red:a", "red:b+c", "blue:d", "e", "green:f")
		c.ok(a.Subscribe(0, "s", first, 9, "filter.0", "red", "filter.1", "green"))
		a.expect("chunk 0 at 0 [red:a red:b c]", "chunk 0 at 5 [green:f]")
		c.ok(a.Subscribe(1, "s", first, 9, "filter.0", "blue", "match-unfiltered", "true"))
		a.expect("chunk 1 at 3 [blue:d e]")
	})
}

func TestEmptyFilterValueIsAValue(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", ":a", "b", "red:c")
		c.ok(a.Subscribe(0, "s", first, 9, "filter.0", ""))
		a.expect("chunk 0 at 0 [:a]")
		c.ok(a.Subscribe(1, "s", first, 9, "filter.0", "red", "match-unfiltered", "true"))
		a.expect("chunk 1 at 1 [b red:c]")
		deliveries, err := c.amqp091().Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		c.ok(err)
		equal(c, (<-deliveries).Headers["x-stream-filter-value"], "")
		equal(c, (<-deliveries).Headers["x-stream-filter-value"], nil)
	})
}

func TestFollowerDeliversRightAfterTheConfirm(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		p := c.connect(c.Leader())
		c.ok(p.DeclarePublisher(0, "", "s"))
		c.ok(a.Subscribe(0, "s", next, 100))
		for i := range uint64(10) {
			pass(333 * time.Millisecond)
			p.Publish(0, entries(i, "m")...)
			p.next()
			confirmed := time.Now()
			a.next()
			if time.Since(confirmed) > 3*nodetest.Latency {
				c.Fatalf("message %d arrived %v of virtual time after its confirm", i, time.Since(confirmed))
			}
		}
	})
}

func TestOffsetsAreReturnedExactly(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		_, err := a.Query(frame.QueryOffset, "n", "s")
		c.refused(err, frame.NoOffset)
		for _, offset := range []uint64{0, 1<<64 - 1, 5} {
			a.StoreOffset("n", "s", offset)
			equal(c, a.query(frame.QueryOffset, "n"), offset)
		}
		for i := range uint64(3000) {
			a.StoreOffset(fmt.Sprint(i%1500), "s", i)
		}
		c.ok(a.Close())
		c.changeLeader()
		b := c.connect(a.node)
		equal(c, b.query(frame.QueryOffset, "1499"), 2999)
		b.StoreOffset(strings.Repeat("n", 256), "s", 1)
		b.expectEnd("an offset was not stored")
	})
}

func TestOffsetForAMissingStreamIsReported(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.api().Must("PUT", "/api/queues/%2F/queue", `{"durable":true}`)
		for _, stream := range []string{"missing", "queue"} {
			a.StoreOffset("n", stream, 1)
			a.StoreOffset("n", "s", 2)
			a.expect("dropped " + stream + " 6")
			equal(c, a.query(frame.QueryOffset, "n"), 2)
		}
	})
}

// replaceStream deletes "s", and declares it again after an event.
func (c *cluster) replaceStream(event func()) {
	c.Helper()
	other := c.connect(c.Followers()[0])
	c.ok(other.named(frame.Delete, "s"))
	c.ok(other.Close())
	event()
	c.ok(c.connect(c.Leader()).Create("s"))
}

// The offset would make the consumer skip the first messages of the new stream.
func TestOffsetOfADeletedStreamDoesNotReachItsSuccessor(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Subscribe(0, "s", first, 1))
		c.replaceStream(func() {})
		a.expect("dropped s 6")
		c.refused(a.Unsubscribe(0), frame.NoSubscription)
		a.StoreOffset("n", "s", 1000)
		_, err := a.Query(frame.QueryOffset, "n", "s")
		c.refused(err, frame.NoOffset)
		a.expect()

		c.ok(a.Subscribe(0, "s", first, 0))
		c.ok(a.Unsubscribe(0))
		c.replaceStream(func() {})
		a.StoreOffset("n", "s", 7)
		equal(c, a.query(frame.QueryOffset, "n"), 7)
	})
}

func TestPositionInADeletedStreamSkipsNothingOfItsSuccessor(t *testing.T) {
	for name, event := range map[string]func(*cluster){
		"at once":             func(*cluster) {},
		"under a new leader":  (*cluster).changeLeader,
		"after half a minute": func(*cluster) { pass(30 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster, a *client) {
				c.write("s", "a", "b")
				c.ok(a.Subscribe(0, "s", first, 1))
				a.expect("chunk 0 at 0 [a b]")
				c.replaceStream(func() { event(c) })
				c.write("s", "c", "d", "e")

				tracker := c.connect(c.Leader()) // Java stores offsets on a connection of their own
				tracker.StoreOffset("n", "s", 1)
				resume := streamtest.At(tracker.query(frame.QueryOffset, "n") + 1)
				c.expectStream(resume, "chunk 0 at 2 [c d e]")
			})
		})
	}
}

func TestConsumerThatIsReconnectingSkipsNothingOfAReplacedStream(t *testing.T) {
	for name, disconnect := range map[string]func(*cluster, *client){
		"its node, the leader, fails": func(c *cluster, _ *client) { c.changeLeader() },
		"its socket closes":           func(_ *cluster, a *client) { a.Abort() },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster, other *client) {
				c.write("s", "a", "b")
				a := c.connect(c.Leader())
				c.ok(a.Subscribe(0, "s", first, 1))
				a.expect("chunk 0 at 0 [a b]")
				disconnect(c, a)
				c.ok(other.Subscribe(0, "s", first, 0))
				c.ok(other.Unsubscribe(0))
				pass(2 * time.Minute)
				c.replaceStream(func() {})
				c.write("s", "c", "d", "e")
				c.expectStream(streamtest.At(2), "chunk 0 at 2 [c d e]")
			})
		})
	}
}

func TestDeletionUnderAConsumerSurvivesALeaderKillAtAnyPoint(t *testing.T) {
	for step := range time.Duration(20) {
		run(t, func(c *cluster, a *client) {
			c.write("s", "a")
			c.ok(a.Subscribe(0, "s", first, 0))
			deleted := make(chan error)
			go func() { deleted <- a.named(frame.Delete, "s") }()
			pass(step * nodetest.Latency)
			c.changeLeader()
			c.ok(<-deleted)
			c.ok(a.Create("s"))
			c.write("s", "b")
			c.expectStream(first, "chunk 0 at 1 [b]")
		})
	}
}

func TestRepeatedUnsubscribeHidesNoDisconnectedConsumer(t *testing.T) {
	for step := range time.Duration(20) {
		run(t, func(c *cluster, a *client) {
			c.write("s", "a")
			gone := c.connect(c.Leader())
			c.ok(gone.Subscribe(0, "s", first, 0))
			gone.Abort()
			c.ok(a.Subscribe(0, "s", first, 0))
			unsubscribed := make(chan error)
			go func() { unsubscribed <- a.Unsubscribe(0) }()
			pass(step * nodetest.Latency / 2)
			c.changeLeader()
			c.ok(<-unsubscribed)
			pass(2 * time.Minute)
			c.replaceStream(func() {})
			c.write("s", "b")
			c.expectStream(first, "chunk 0 at 1 [b]")
		})
	}
}

func TestStreamThatIsDeclaredMuchLaterContinuesItsOffsets(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "a")
		c.ok(a.Subscribe(0, "s", first, 0))
		a.Abort()
		c.replaceStream(func() { pass(5 * time.Minute) })
		c.write("s", "b")
		c.expectStream(first, "chunk 0 at 1 [b]")
	})
}

func TestRedeclaredStreamStartsAtZeroUnlessConsumersMayResume(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		expectFirst := func(body string) {
			c.Helper()
			c.write("s", body)
			c.ok(a.Subscribe(0, "s", first, 1))
			a.expect("chunk 0 at 0 [" + body + "]")
		}
		c.write("s", "a")
		ch := c.amqp091()
		c.ok(ch.Qos(1, 0, false))
		_, err := ch.Consume("s", "", false, false, false, false, nil)
		c.ok(err)
		c.replaceStream(func() {})
		expectFirst("after AMQP")

		c.ok(a.Unsubscribe(0))
		c.replaceStream(func() {})
		expectFirst("after Unsubscribe")
	})
}

func TestReplayKeepsToItsCreditAndTheChunkSize(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		var bodies []string
		c.ok(a.DeclarePublisher(0, "", "s"))
		for len(bodies) < 2000 {
			var part []string
			for i := range 100 {
				part = append(part, fmt.Sprintf("%01100d", len(bodies)+i))
			}
			a.Publish(0, entries(0, strings.Join(part, "+"))...)
			equal(c, a.next().Key, frame.PublishConfirm)
			bodies = append(bodies, part...)
		}
		c.ok(a.Subscribe(0, "s", first, 0))
		var got []string
		for credit := 1; len(got) < len(bodies); credit++ {
			a.Credit(0, uint16(credit))
			for i := 0; i < credit && len(got) < len(bodies); i++ {
				e := a.next()
				equal(c, e.First, uint64(len(got)))
				equal(c, len(e.Messages)*1104 <= 128<<10, true)
				for _, m := range e.Messages {
					got = append(got, string(m))
				}
			}
			a.expect()
		}
		equal(c, strings.Join(got, " "), strings.Join(bodies, " "))
	})
}

func TestOperatorsCloseDoesNotDependOnTheClientsNode(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		leader := c.Leader().Broker()
		rows, err := leader.Connections()
		c.ok(err)
		heal := c.Partition(a.node)
		c.ok(leader.CloseSession(rows[0].Name, "for a test"))
		heal()
		equal(c, a.Err(), io.EOF)
	})
}

func TestDeletionEndsPublishersAndSubscriptions(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		idle := c.connect(c.Followers()[1])
		c.ok(idle.DeclarePublisher(0, "p", "s"))
		c.ok(a.Subscribe(0, "s", first, 9))
		a.StoreOffset("n", "s", 1)
		equal(c, a.query(frame.QueryOffset, "n"), 1)
		c.api().Must("DELETE", "/api/queues/%2F/s", "")
		c.ok(c.connect(c.Leader()).Create("s"))
		c.write("s", "new")
		a.expect("dropped s 6")
		idle.expect("dropped s 6")
		idle.Publish(0, entries(1, "x")...)
		idle.expect("error 0 [1] 18")
		_, err := a.Query(frame.QueryOffset, "n", "s")
		c.refused(err, frame.NoOffset)
		c.ok(a.Subscribe(0, "s", first, 9))
		a.expect("chunk 0 at 0 [new]")
	})
}

func numbered(n, size int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("body %05d ", i)+strings.Repeat("x", size))
	}
	return bodies
}

func TestReaderContinuesThroughAnInstalledSnapshot(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		want := numbered(60, 100<<10)
		c.write("s", want[:5]...)
		c.ok(a.Subscribe(0, "s", first, 1))
		got := a.receive(2)
		leader, others := c.Leader(), c.Others(a.node)
		heal := c.Partition(a.node)
		p := c.connect(leader)
		c.ok(p.DeclarePublisher(0, "p", "s"))
		for _, e := range entries(0, want[5:]...) {
			p.Publish(0, e, e, e) // the log becomes larger than the snapshot
			p.next()
		}
		for _, n := range others {
			_ = n.Node().Snapshot() // fails if it has just taken one
		}
		pass(3 * time.Second) // the leader stops retaining its log for the follower
		heal()
		got = append(got, a.receive(len(want)-len(got))...)
		equal(c, slices.Equal(got, want), true)
		equal(c, c.log.Count("sending a snapshot") > 0, true)
	}, func(s *server.Config) { s.Cluster.SnapshotBytes, s.Cluster.TrailingBytes = 1<<20, 1 })
}

// Before a snapshot, a large body is only in the log, or in a cache.
func TestEverySizeReturnsBeforeAndAfterASnapshot(t *testing.T) {
	run(t, func(c *cluster, _ *client) {
		want := []string{""}
		for size := 1; size < 1<<20; size *= 3 {
			want = append(want, numbered(3, size)...)
		}
		want = slices.Concat(want, numbered(1, 1_500_000), numbered(1, 5<<20))
		c.write("s", want...)
		for range 2 {
			c.AwaitConvergence()
			for _, n := range c.Nodes {
				b := c.connect(n)
				c.ok(b.Subscribe(0, "s", first, 1))
				equal(c, slices.Equal(b.receive(len(want)), want), true)
				c.ok(n.Node().Snapshot())
			}
		}
	}, func(s *server.Config) { s.Stream.FrameMax = 6 << 20 })
}

// corrupt flips a bit in each of a node's files that has the text, and returns their number.
func (c *cluster) corrupt(n *nodetest.Node, text string) (files int) {
	disk := n.Config.Cluster.Files.(*vfs.Mem)
	names, err := vfstest.Walk(disk, "data/messages")
	c.ok(err)
	for _, name := range names {
		f, err := disk.OpenFile(name, os.O_RDONLY, 0)
		c.ok(err)
		data, err := io.ReadAll(f)
		c.ok(err)
		c.ok(f.Close())
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			c.ok(vfs.FlipBit(disk, name, 8*int64(at+len(text))))
			files++
		}
	}
	return files
}

// Large bodies stay in linked segments of the log, and small ones are copied into records.
func TestReaderWaitsForTheRepairOfACorruptMessage(t *testing.T) {
	for _, size := range []int{100, 200 << 10} {
		run(t, func(c *cluster, a *client) {
			want := numbered(20, size)
			c.write("s", want...)
			c.AwaitConvergence()
			for _, n := range c.Nodes {
				c.ok(n.Node().Snapshot())
			}
			equal(c, c.corrupt(a.node, "body 00003"), 1)
			c.ok(a.Subscribe(0, "s", first, 1))
			equal(c, slices.Equal(a.receive(len(want)), want), true)
			equal(c, c.log.Count("corrupt") > 0, true)
		})
	}
}

// The node cannot hear of a revocation, or of another member's turn.
func TestReaderPausesWithoutALeader(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "a")
		c.ok(a.Subscribe(0, "s", first, 0))
		c.AwaitConvergence()
		heal := c.Partition(a.node)
		pass(4 * time.Second)
		a.Credit(0, 1)
		a.expect()
		heal()
		equal(c, describe(a.next()), "chunk 0 at 0 [a]")
	})
}

func TestNodeThatFallsBehindSendsItsReadersAway(t *testing.T) {
	var slow atomic.Pointer[string]
	run(t, func(c *cluster, a *client) {
		c.ok(a.Subscribe(0, "s", first, 9))
		slow.Store(&a.node.ID)
		defer slow.Store(nil)
		c.write("s", "a")
		pass(9 * time.Second)
		a.expect()
		pass(3 * time.Second)
		a.expectEnd("behind the leader")
		b := c.connect(a.node)
		c.refused(b.Subscribe(0, "s", first, 9), frame.StreamUnavailable)
		slow.Store(nil)
		c.Await("a subscription", func() bool { return b.Subscribe(0, "s", first, 9) == nil })
		b.expect("chunk 0 at 0 [a]")
	}, func(s *server.Config) {
		id := s.Cluster.NodeID
		s.Cluster.DiskTimeout = time.Hour
		s.Cluster.Files = vfs.Hook(s.Cluster.Files, func(op vfs.Op, _ string, size int, call func(int) error) error {
			for node := slow.Load(); op == vfs.OpSync && node != nil && *node == id; node = slow.Load() {
				pass(100 * time.Millisecond)
			}
			return call(size)
		})
	})
}
