package stream_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestOnlyNamedPublishersAreDeduplicated(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(1, "p", "s"))
		c.ok(a.DeclarePublisher(2, "", "s"))
		equal(c, a.query(frame.QueryPublisherSequence, "p"), 0)
		a.Publish(1, entries(0, "a", "b+c")...)
		a.Publish(1, slices.Concat(entries(1, "x+x"), entries(9, "d"), entries(5, "x"))...)
		a.Publish(2, slices.Concat(entries(0, "e"), entries(0, "f"))...)
		equal(c, a.query(frame.QueryPublisherSequence, "p"), 9)
		a.expect("confirm 1 [0 1]", "confirm 1 [1 9 5]", "confirm 2 [0 0]")
		c.expectStream(first, "chunk 0 at 0 [a b c d e f]")

		c.refused(a.DeclarePublisher(1, "", "s"), frame.PreconditionFailed)
		c.refused(a.DeclarePublisher(3, "p", "s"), frame.PreconditionFailed)
		c.refused(a.DeclarePublisher(3, strings.Repeat("n", 256), "s"), frame.PreconditionFailed)
		a.Publish(3, entries(7, "x")...)
		a.expect("error 3 [7] 18")
	})
}

func TestPublishesInFlightSurviveALeaderChangeOnce(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(0, "", "s"))
		old := c.Leader()
		var want []string
		for i := range 20 {
			if want = append(want, fmt.Sprint(i)); i == 10 {
				old.Kill()
			}
			a.Publish(0, entries(uint64(i), want[i])...)
			pass(time.Millisecond)
		}
		for i := range want {
			equal(c, describe(a.next()), fmt.Sprintf("confirm 0 [%d]", i))
		}
		c.ok(a.Subscribe(0, "s", first, 1))
		equal(c, fmt.Sprint(a.receive(len(want))), fmt.Sprint(want))
		a.expect()
	})
}

func TestBadSubBatchesStoreNothing(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(0, "", "s"))
		change := func(at int, value byte) []byte {
			b := streamtest.Batch("x", "y")
			b[(at+len(b))%len(b)] = value
			return b
		}
		const codec, count, size, checksum = 0, 2, 6, -5
		for _, bad := range [][]byte{change(codec, 0xf0), change(codec, 0xc0), change(count, 1), change(count, 0), change(size, 11),
			change(size, 9), change(size-3, 1), change(checksum, 0), streamtest.Batch(strings.Repeat("x", 2000), "y")} {
			a.Publish(0, streamtest.Entry{ID: 1, Encoded: bad})
			a.expect("error 0 [1] 17")
		}
		a.Publish(0, slices.Concat(entries(1, "a"), []streamtest.Entry{{ID: 2, Encoded: change(checksum, 0)}}, entries(3, "b"))...)
		a.expect("error 0 [2] 17", "confirm 0 [1 3]")
		c.expectStream(first, "chunk 0 at 0 [a b]")
	}, func(s *server.Config) { s.AMQP.MaxMessage = 1000 })
}

func TestLargeSubBatchIsStoredWhole(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		bodies := make([]string, 60_000)
		for i := range bodies {
			bodies[i] = fmt.Sprintf("%040d", i)
		}
		c.write("s", strings.Join(bodies, "+"))
		c.ok(a.Subscribe(0, "s", first, 2))
		equal(c, slices.Equal(a.receive(len(bodies)), bodies), true)
	})
}

// A later entry would make the retry of a refused one a duplicate, which is confirmed.
func TestNamedPublisherStopsAtItsFirstRefusal(t *testing.T) {
	for cause, refused := range map[string]streamtest.Entry{
		"unpack":    {ID: 2, Encoded: append([]byte{0xa0}, streamtest.Batch("x")[1:]...)},
		"max-bytes": entries(2, strings.Repeat("x", 5000))[0],
	} {
		run(t, func(c *cluster, a *client) {
			c.api().Must("PUT", "/api/vhost-limits/%2F/max-bytes", `{"value":4000}`)
			c.ok(a.DeclarePublisher(0, "p", "s"))
			a.Publish(0, entries(1, "a")...)
			a.expect("confirm 0 [1]")
			a.Publish(0, refused)
			a.Publish(0, entries(3, "c")...)
			a.expectEnd(cause, "error 0 [2] 17", "error 0 [3] 17")

			b := c.connect(a.node)
			c.ok(b.DeclarePublisher(0, "p", "s"))
			b.Publish(0, entries(2, "b", "c")...)
			b.expect("confirm 0 [2 3]")
			c.expectStream(first, "chunk 0 at 0 [a b c]")
		})
	}
}

func TestAlarmBlocksOnlyPublishes(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "a")
		c.ok(a.DeclarePublisher(0, "", "s"))
		c.memory.Store(2 * memoryLimit)
		pass(3 * time.Second)
		a.Publish(0, entries(1, "b")...)
		c.ok(a.Subscribe(0, "s", first, 1))
		a.StoreOffset("n", "s", 7)
		equal(c, a.query(frame.QueryOffset, "n"), 7)
		a.expect("chunk 0 at 0 [a]")
		c.memory.Store(0)
		equal(c, describe(a.next()), "confirm 0 [1]")
	})
}

func TestFilterValuesCountForEachMessageOfASubBatch(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(0, "", "s"))
		publish := func(filter, messages int) {
			a.Publish(0, streamtest.Entry{Filter: new(strings.Repeat("f", filter)), Encoded: streamtest.Batch(make([]string, messages)...)})
		}
		publish(60_000, 2000)
		a.expect("error 0 [0] 17")
		publish(frame.MaxFilter+1, 1)
		a.expect("error 0 [0] 17")
		publish(frame.MaxFilter, 10_000)
		a.expect("error 0 [0] 17")
		equal(c, c.Leader().Machine().Totals().Messages, 0)
		publish(frame.MaxFilter, 2000)
		a.expect("confirm 0 [0]")
	})
}

// Some clients send all messages of a batch in one frame.
func TestPublishFrameMayExceedTheFrameSize(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		want := numbered(2000, 1000)
		c.ok(a.DeclarePublisher(0, "", "s"))
		a.Publish(0, entries(0, want...)...)
		for confirmed := 0; confirmed < len(want); {
			e := a.next()
			equal(c, e.Key, frame.PublishConfirm)
			confirmed += len(e.IDs)
		}
		a.Publish(0, entries(0, strings.Repeat("x", 1_500_000))...)
		a.expect("error 0 [0] 17")
		c.ok(a.Subscribe(0, "s", first, 1))
		equal(c, slices.Equal(a.receive(len(want)), want), true)
	})
}

// RabbitMQ's client for .NET leaves the count too low if an application's filter callback throws.
func TestEntriesBeyondTheCountOfAPublishAreStored(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(0, "", "s"))
		a.Write(frame.Begin(nil, frame.Publish).Uint8(0).Count(1).Uint64(1).Uint32(1).Uint8('a').Uint64(2).Uint32(1).Uint8('b').End())
		a.expect("confirm 0 [1 2]")
		c.expectStream(first, "chunk 0 at 0 [a b]")
	})
}
