package stream_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
)

func (a *client) join(stream string, properties ...string) {
	a.c.Helper()
	a.c.ok(a.Subscribe(0, stream, first, 9, append(properties, "single-active-consumer", "true", "name", "g")...))
}

func (a *client) awaitUpdate(active bool) streamtest.Event {
	a.c.Helper()
	e := a.next()
	equal(a.c, describe(e), describe(streamtest.Event{Key: frame.ConsumerUpdate, Active: active}))
	return e
}

func TestOldestMemberStaysActiveThroughLeaderChanges(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.refused(a.Subscribe(0, "s", first, 9, "single-active-consumer", "true"), frame.PreconditionFailed)
		b, third := c.connect(c.Followers()[1]), c.connect(a.node)
		c.write("s", "a")
		a.join("s")
		b.join("s")
		third.join("s")
		update := a.awaitUpdate(true)
		a.expect()
		a.AnswerUpdate(update, streamarg.OffsetSpec{})
		a.expect("chunk 0 at 0 [a]")

		c.changeLeader()
		c.write("s", "b")
		a.expect("chunk 0 at 1 [b]")
		b.expect()
		a.StoreOffset("g", "s", 1)
		a.Abort()
		update = b.awaitUpdate(true)
		b.AnswerUpdate(update, streamtest.At(b.query(frame.QueryOffset, "g")+1))
		c.write("s", "c")
		b.expect("chunk 0 at 2 [c]")
		third.expect()
	})
}

// displace returns two members of a partition, and the update that the first has to answer.
func displace(c *cluster, a *client) (b *client, update streamtest.Event) {
	c.ok(a.CreateSuperStream("super", "other", "s"))
	a.join("s", "super-stream", "super")
	a.AnswerUpdate(a.awaitUpdate(true), first)
	b = c.connect(c.Followers()[1])
	b.join("s", "super-stream", "super")
	return b, a.awaitUpdate(false)
}

func TestSuccessorWaitsForTheDisplacedMember(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		b, update := displace(c, a)
		c.changeLeader()
		c.write("s", "a")
		a.expect()
		b.expect()
		a.StoreOffset("g", "s", 41)
		a.AnswerUpdate(update, first)
		b.awaitUpdate(true)
		equal(c, b.query(frame.QueryOffset, "g"), 41)
	})
}

func TestDisplacedMemberCanBeNextAgain(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		b, update := displace(c, a)
		c.ok(b.Unsubscribe(0))
		a.expect()
		a.AnswerUpdate(update, first)
		a.expect("active 0 true")
	})
}

// A member renews its lease while it reads, and not only once that has expired.
func TestBusyMemberNeverWaitsForTheLeader(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		p := c.connect(c.Leader())
		c.ok(p.DeclarePublisher(0, "", "s"))
		a.join("s")
		a.AnswerUpdate(a.awaitUpdate(true), first)
		for i := range uint64(20) {
			pass(50 * time.Millisecond)
			p.Publish(0, entries(i, "m")...)
			p.next()
			confirmed := time.Now()
			a.receive(1)
			if time.Since(confirmed) > 3*nodetest.Latency {
				c.Fatalf("message %d arrived %v of virtual time after its confirm", i, time.Since(confirmed))
			}
		}
	})
}

func TestSilentMemberIsClosed(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		b, _ := displace(c, a)
		pass(59 * time.Second)
		b.expect()
		pass(time.Second)
		a.expectEnd("has not answered a ConsumerUpdate")
		b.awaitUpdate(true)
	})
}
