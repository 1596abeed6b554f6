package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestKeysTakeTurns(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		q.setPolicy(amqp091.Map{"fair-key": "g"})
		q.publishGrouped("q", "a 1", "a 2", "a 3", "a 4", "b 1", "b 2", " 1", " 2")
		keys := q.node.drainOf()().Keys()
		if keys.Keys != 3 || keys.Largest[0].Text != "a" || keys.Largest[0].Waiting != 4 || !keys.Largest[1].Missing {
			q.t.Errorf("got the keys %+v", keys)
		}
		if got := q.get() + q.get(); got != "a 1b 1" {
			q.t.Errorf("got %q from two gets", got)
		}
		q.publishGrouped("q", "c 1")
		q.worker(0)
		q.want(" 1, a 2, b 2, c 1,  2, a 3, a 4")
	})
}

func TestFairKeyReachesABacklogWhileTheConsumerHasNoCredit(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		q.flood("a", 60_000)
		q.publishGrouped("q", "b 1")
		ch := q.worker(1)
		step := func(bodies string) {
			q.t.Helper()
			check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
			q.want(bodies)
		}
		q.want("a")
		q.setPolicy(amqp091.Map{"fair-key": "g"})
		q.want("")
		step("a")
		step("b 1")
		q.publishGrouped("q", "b 2")
		q.failOver()
		ch = q.worker(1)
		q.want("a")
		step("a")
		step("b 1") // it was not acknowledged
		step("a")
		step("b 2")
	})
}

func TestPrioritiesAndRetriesApplyWithinAKey(t *testing.T) {
	arguments := amqp091.Map{"x-max-priority": int32(3), "x-delayed-retry-min": int32(1000)}
	withWorkQueue(t, Config{}, arguments, func(q *workQueue) {
		q.setPolicy(amqp091.Map{"fair-key": "g"})
		q.publishGrouped("q", "a 1", "b 1", "b 2")
		urgent := append(grouped("b"), 2)
		urgent[0] |= 0x08
		check(q.t, q.session.Publish(testContext(q.t), []Publication{{RoutingKey: "q", Properties: urgent, Body: []byte("b 0")}}, nil))
		check(q.t, q.session.submissions.Wait(testContext(q.t)))
		ch := q.worker(2)
		list := q.want("a 1, b 0")
		check(q.t, ch.SettleTag(fsm.Return, list[1].Tag, false))
		q.want("b 1")
		check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
		q.want("b 2")
		q.advance(time.Second)
		q.want("b 0")
	})
}

func TestLimitsOfOneKeyDelayNoOther(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		ch := q.worker(0)
		q.publishGrouped("q", "a 1", "a 2")
		list := q.want("a 1, a 2")
		q.setPolicy(amqp091.Map{"fair-key": "g", "max-unacked-per-key": int64(2)})
		q.publishGrouped("q", "a 3", "b 1")
		q.want("b 1")
		q.wantReasons(drain.Waiting, drain.KeyUnackedLimit)
		check(q.t, ch.SettleTag(fsm.Return, list[0].Tag, false))
		q.want("a 1")
		check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
		q.want("a 3")

		q.setPolicy(amqp091.Map{"fair-key": "g", "delivery-rate-per-key": "1/m"})
		q.publishGrouped("q", "c 1")
		q.want("c 1")
		check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
		q.advance(30 * time.Second) // the empty key is remembered
		q.publishGrouped("q", "c 2", "d 1")
		q.want("d 1")
		q.wantReasons(drain.Waiting, drain.KeyRateLimit)
		q.advance(29 * time.Second)
		q.want("")
		q.advance(time.Second)
		q.want("c 2")
	})
}

func TestFullIndexWaitsForMessagesToLeave(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		const messages, limit = 3000, 64 << 10
		indexes := &q.session.leadership.dispatchEnv.Indexes
		indexes.Limit = limit
		q.setPolicy(amqp091.Map{"fair-key": "g"})
		for i := range messages {
			q.flood(fmt.Sprint(i), 1)
		}
		ch := q.worker(100)
		n := len(q.received(time.Second))
		r := q.wantReasons(drain.Busy, drain.PrefetchFull, drain.KeyIndexFull)
		if used := indexes.Used(); used > limit || r.Keys().Unscanned < messages/2 {
			q.t.Errorf("the index uses %d of %d bytes, and %d messages are not scanned", used, limit, r.Keys().Unscanned)
		}
		for before := 0; n > before; {
			check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
			before, n = n, n+len(q.received(50*time.Millisecond))
		}
		q.received(time.Second)
		if used := indexes.Used(); n != messages || used != 0 {
			q.t.Errorf("got %d of %d messages, and the index keeps %d bytes", n, messages, used)
		}
	})
}

func TestIntervalsOfManyKeysFitBesideAFullVhost(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		const keys, limit = 4000, 1 << 20
		indexes := &q.session.leadership.dispatchEnv.Indexes
		indexes.Limit = limit
		neighbour := indexes.NewShare("other")
		neighbour.Resize(limit * 7 / 8)
		q.setPolicy(amqp091.Map{"fair-key": "g", "delivery-rate-per-key": "1/h"})
		for i := range keys {
			q.flood(fmt.Sprint(i), 1)
		}
		q.consume(q.channel(1), Consumer{Queue: "q", AutoAck: true})
		if n := len(q.received(5 * time.Minute)); n != keys {
			q.t.Fatalf("got the messages of %d of %d keys", n, keys)
		}
		q.flood("0", 1)
		q.flood("new", 1)
		if n := len(q.received(50 * time.Minute)); n != 1 {
			q.t.Errorf("got %d messages within the interval, want only that of the new key", n)
		}
		if n := len(q.received(15 * time.Minute)); n != 1 {
			q.t.Errorf("got %d messages after the interval, want 1", n)
		}
	})
}

func TestIndexThatIsFullOfIntervalsIsAStall(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		q.session.leadership.dispatchEnv.Indexes.Limit = 0
		q.setPolicy(amqp091.Map{"fair-key": "g", "delivery-rate-per-key": "1/h"})
		const messages = 2400
		for i := range messages {
			q.flood(fmt.Sprint(i), 1)
		}
		q.consume(q.channel(1), Consumer{Queue: "q", AutoAck: true})
		n := len(q.received(time.Minute))
		if r := q.wantReasons(drain.Stalled, drain.KeyIndexFull); !strings.Contains(r.Reasons[0].Detail, "delivery-rate-per-key") {
			q.t.Errorf("got the detail %q", r.Reasons[0].Detail)
		}
		n += len(q.received(time.Hour))
		if n != messages {
			q.t.Errorf("got %d of %d messages after the interval", n, messages)
		}
	})
}

func TestKeysDoNotCountRemovedMessages(t *testing.T) {
	withWorkQueue(t, Config{}, nil, func(q *workQueue) {
		q.setPolicy(amqp091.Map{"fair-key": "g"})
		q.flood("a", 20)
		q.node.drainOf()().Keys()
		q.apply(&fsm.DeleteMessages{Queue: q.number, Runs: []fsm.Run{{From: 5, To: 14}}})
		q.advance(time.Second)
		if keys := q.node.drainOf()().Keys(); keys.Largest[0].Waiting != 10 {
			q.t.Errorf("got %+v, want 10 waiting messages", keys)
		}
	})
}

func TestBusyGroupWithALargeBacklogDelaysNoOther(t *testing.T) {
	withWorkQueue(t, Config{}, amqp091.Map{"x-group-key": "g"}, func(q *workQueue) {
		q.worker(1)
		q.flood("a", 50_000)
		q.want("a")
		q.publishGrouped("q", "b 1", "c 1")
		if body := q.get(); body != "b 1" {
			q.t.Errorf("got %q, want b 1", body)
		}
		q.worker(1)
		q.want("c 1")
	})
}
