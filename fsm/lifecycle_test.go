package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func TestRule12QueueLifecycleAcrossLeaderChange(t *testing.T) {
	w := newHarness(t)
	auto := w.one(PutQueue{Vhost: 1, Name: "auto", Durable: true, AutoDelete: true}).Queue
	never := w.one(PutQueue{Vhost: 1, Name: "never", Durable: true, AutoDelete: true}).Queue
	for i := range uint64(3) {
		w.do(PutQueue{Vhost: 1, Name: fmt.Sprint("x", i), Exclusive: true, Owner: Session{Term: 1, Number: i % 2}})
	}
	w.do(ConsumerPresence{Queue: auto, Present: true})
	w.is("owners", w.Owners(1, 3), []Session{{Term: 1, Number: 0}, {Term: 1, Number: 1}})
	w.is("owner of the first queue", w.Owners(1, 1), []Session{{Term: 1, Number: 0}})
	w.is("owners in the next term", len(w.Owners(2, 3)), 0)
	w.now, w.term = 5000, 2
	w.do(LeaderStarted{Leader: "n2"}, PutQueue{Vhost: 1, Name: "mine", Exclusive: true, Owner: Session{Term: 2, Number: 1}})
	i, _ := w.QueueByNumber(auto)
	w.is("in use, unused since", []any{i.InUse, i.UnusedSince, i.HadConsumer}, []any{false, int64(5000), true})
	w.is("drop", w.one(DropExclusive{Limit: 2}).Messages, uint64(1))
	w.reload()
	w.is("drop", w.one(DropExclusive{Limit: 2}).Messages, uint64(0))
	w.is("queues", w.QueueNumbers(), []uint64{auto, never, auto + 5})
	w.is("abandoned too early", len(w.AbandonedQueues(4999, 10)), 0)
	w.is("abandoned", w.AbandonedQueues(5000, 10), []uint64{auto})
	w.do(DeleteUnused{Queue: auto, Since: 4999})
	w.is("queues", w.Totals().Queues, 3)
	w.do(DeleteUnused{Queue: auto, Since: 5000})
	w.is("queues", w.QueueNumbers(), []uint64{never, auto + 5})
	w.do(ConsumerPresence{Queue: never, Present: true}, ConsumerPresence{Queue: never})
	w.do(ClientGone{Session: Session{Term: 2, Number: 1}})
	w.is("queues at the end", w.Totals().Queues, 0)
	w.is("sessions", len(stateOf(w.Machine).drop.owned), 0)
}

func TestExpiresPolicyStartsWhenSet(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.now += 5000
	w.do(PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "queues", Definition: encodeTable("expires", int64(1000))})
	w.is("unused before the period ends", len(w.UnusedQueues(w.now+999, 10)), 0)
	w.is("unused", w.UnusedQueues(w.now+1000, 10), []UnusedQueue{{q, w.now}})
}

func TestUnusedQueueExpires(t *testing.T) {
	w := newHarness(t)
	w.now = 1000
	expires := encodeTable("x-expires", int32(500))
	declare := PutQueue{Vhost: 1, Name: "classic", Durable: true, Arguments: expires}
	classic := w.one(declare).Queue
	quorum := PutQueue{Vhost: 1, Name: "quorum", Durable: true, Arguments: encodeTable("x-queue-type", "quorum", "x-expires", int32(500))}
	kept := w.one(quorum).Queue
	w.queue("plain")
	unused := func(now int64, want ...UnusedQueue) {
		t.Helper()
		w.is("unused", append([]UnusedQueue{}, w.UnusedQueues(now, 10)...), append([]UnusedQueue{}, want...))
	}
	unused(1499)
	unused(1500, UnusedQueue{classic, 1000}, UnusedQueue{kept, 1000})
	w.is("bounded", len(w.UnusedQueues(1500, 1)), 1)
	w.now = 1400
	w.do(declare, quorum) // at feature level 0, redeclaring does not restart a quorum queue's x-expires period
	unused(1500, UnusedQueue{kept, 1000})
	w.do(UseQueue{Queue: kept})
	unused(1500)
	w.do(DeleteUnused{Queue: kept, Since: 1000})
	w.reload()
	w.do(ConsumerPresence{Queue: classic, Present: true}, UseQueue{Queue: classic})
	unused(5000, UnusedQueue{kept, 1400})
	w.do(DeleteUnused{Queue: classic, Since: 5000}, DeleteUnused{Queue: kept, Since: 1400})
	w.now = 6000
	w.do(ConsumerPresence{Queue: classic})
	unused(6499)
	unused(6500, UnusedQueue{classic, 6000})
}

// Cluster downtime does not count towards x-expires.
func TestNoQueueExpiresWhileAllNodesAreDown(t *testing.T) {
	w := newHarness(t)
	w.now = 1000
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-expires", int32(500))}).Queue
	w.now, w.term = 1400, 2
	w.do(LeaderStarted{Leader: "n"}) // a leader change does not restart the x-expires period
	w.is("unused", w.UnusedQueues(1500, 10), []UnusedQueue{{q, 1000}})
	w.now, w.term = 9000, 3
	w.do(LeaderStarted{Leader: "n", Cold: true})
	w.is("unused before the period ends", len(w.UnusedQueues(9499, 10)), 0)
	w.is("unused", w.UnusedQueues(9500, 10), []UnusedQueue{{q, 9000}})
}

func TestRule13ColdStartDropsTransientState(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.do(PutQueue{Vhost: 1, Name: "t"}, PutExchange{Vhost: 1, Name: "e", Type: route.Fanout}, PutExchange{Vhost: 1, Name: "d", Type: route.Fanout, Durable: true},
		PutBinding{Vhost: 1, Source: "e", Destination: "q"}, PutBinding{Vhost: 1, Source: "d", Destination: "t"},
		PutBinding{Vhost: 1, Source: "d", Destination: "q"})
	for i := range 200 {
		mode := byte(1 + i%2)
		w.do(&Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, mode), Body: []byte{'0' + mode}})
	}
	boot := MemberBoot{Server: "n1", Boot: [16]byte{7}}
	w.term++
	w.do(LeaderStarted{Leader: "n1", Cold: true, Boots: []MemberBoot{boot}})
	w.do(MemberBoots{Boots: []MemberBoot{{Server: "n0", Boot: [16]byte{8}}}})
	steps := 0
	for ; w.one(DropTransient{Limit: 10}).Messages > 0; steps++ {
		if steps == 5 {
			w.reload()
		}
	}
	w.is("steps", steps > 5 && steps < 20, true)
	w.is("boots", w.Boots(), []MemberBoot{{Server: "n0", Boot: [16]byte{8}}, boot})
	if got := w.Totals(); got.Queues != 1 || got.Messages != 100 || got.Bindings != 1 || got.Exchanges != 8 {
		t.Errorf("unexpected totals after the drop: %+v", got)
	}
	w.is("queue", w.bodies(q), strings.TrimSpace(strings.Repeat("2 ", 100)))
	for range 300 { // the list of boot IDs is bounded
		w.do(MemberBoots{Boots: []MemberBoot{{Server: fmt.Sprint(w.index)}}})
	}
	w.is("boots", len(w.Boots()), maxBoots)
}
