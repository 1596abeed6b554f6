package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
)

// restoredQueue returns the numbers of the vhost "/" and of one of its queues, which a restore
// changes.
func (w *harness) restoredQueue(name string) (vhost, queue uint64) {
	v, _ := w.Vhost("/")
	q, _ := w.Queue(v.Number, name)
	return v.Number, q.Number
}

func (w *harness) removals() (lines []string) {
	list, _ := w.Removals()
	for _, r := range list {
		lines = append(lines, fmt.Sprintf("%s %.23s %d", r.Kind, r.Name, r.Messages))
	}
	slices.Sort(lines)
	return lines
}

func TestHoldOnAQueueEndsWhenItsConsumersLeaveItEmpty(t *testing.T) {
	source, w := newHarness(t), newTarget(t)
	source.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-expires", int32(10))},
		PutQueue{Vhost: 1, Name: "week", Durable: true, Arguments: encodeTable("x-expires", int32(7*hold.Period))})
	source.publish("q", "a")
	w.restoreFrom(source, FinishRestore{})
	_, q := w.restoredQueue("q")
	w.do(UseQueue{Queue: q}, LeaderStarted{Cold: true}, DeleteUnused{Queue: q, Since: w.now})
	w.reload()
	w.is("deadline", w.Deadlines(q).Unused, w.now+hold.Period)
	w.is("removals", w.removals(), []string{"queue q 1"})
	w.do(ConsumerPresence{Queue: q, Present: true}, ConsumerPresence{Queue: q})
	w.is("deadline after a consumer has left a message", w.Deadlines(q).Unused, w.now+hold.Period)
	w.do(ConsumerPresence{Queue: q, Present: true}, Purge{Queue: q}, ConsumerPresence{Queue: q})
	w.is("deadline after a consumer has left none", w.Deadlines(q).Unused, w.now+10)

	old := newHarness(t)
	old.do(raiseTo(feature.Hold - 1)...)
	old.restoreFrom(source, FinishRestore{})
	_, q = old.restoredQueue("q")
	old.is("deadline below the level", old.Deadlines(q).Unused, old.now+10)
}

func TestRequeuedSurplusShrinksWithItsQueue(t *testing.T) {
	for _, limit := range []string{"x-max-length", "x-max-length-bytes"} {
		source, w := newTarget(t), newTarget(t)
		q := source.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable(limit, int32(2))}).Queue
		source.do(Claim{Queue: q, More: 2})
		source.publish("q", "a", "b", "c", "d")
		w.restoreFrom(source, FinishRestore{})
		w.reload()
		v, q := w.restoredQueue("q")
		w.do(ConsumerPresence{Queue: q, Present: true}, Trim{Queue: q, Limit: 9})
		w.is("messages after the restore", w.Occupancy(q).Messages, uint64(4))
		publish := Publish{Vhost: v, RoutingKey: "q", Body: []byte("e")}
		w.do(publish)
		w.is("messages after a publish", w.Occupancy(q).Messages, uint64(4))
		w.do(Settle{Queue: q, Kind: Acknowledge, Runs: []Run{{From: 2, To: 4}}})
		w.do(publish, publish, publish)
		w.is("messages after the surplus was consumed", w.Occupancy(q).Messages, uint64(2))
	}
}

func TestHoldKeepsMQTTSessionsButNotTheirWills(t *testing.T) {
	source, w, third := newTarget(t), newTarget(t), Session{Term: 1, Number: 3}
	source.do(slices.Concat(connectMQTT(firstOwner, 1, "absent"), connectMQTT(secondOwner, 1, "returns"))...)
	source.do(OpenSession{Session: third}, ConnectMQTT{Owner: third, Vhost: 1, Client: "clean", Clean: true},
		subscribeMQTT(third, "$share/g/t"), subscribeMQTT(firstOwner, "#"), retainMQTT(firstOwner, 1, "t", "m"))
	w.restoreFrom(source, FinishRestore{})
	v, _ := w.Vhost("/")
	advance := func(ms int64) {
		w.now += ms
		due, _ := w.DueMQTT(v.Number, w.now, 10)
		w.do(due...)
		w.reload()
	}
	advance(60_000)
	w.is("removals, with both wills", w.removals(),
		[]string{"mqtt-session absent 3", "mqtt-session returns 0", "queue mqtt-subscription-share 1"})
	w.do(append(connectMQTT(secondOwner, v.Number, "returns"), ClientGone{Session: secondOwner})...)
	info, _ := w.MQTTSession(v.Number, "returns")
	w.is("resumed", info.Resumed, true)
	w.is("end after a connection", info.Ends, w.now+10_000)
	advance(hold.Period - 60_000)
	_, found := w.MQTTSession(v.Number, "absent")
	w.is("the session outlasts the hold", found, false)
}
