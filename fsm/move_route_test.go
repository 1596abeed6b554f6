package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// checkPrediction requires CheckMoveRoute to give the result of routing p for a Move, and returns it.
func (w *harness) checkPrediction(what string, p *Publish) Code {
	w.Helper()
	got := w.CheckMoveRoute(p)
	_, want := stateOf(w.Machine).moveDestinations(stateOf(w.Machine).vhosts[1].queues["q0"], &Moved{Message: *p})
	if got.Code != want.Code || got.Message != want.Message {
		w.Errorf("%s: the prediction is %q, but a move gets %q", what, got.Message, want.Message)
	}
	return want.Code
}

func TestCheckMoveRouteAgreesWithMove(t *testing.T) {
	seen := map[Code]bool{}
	for seed := range scaled[uint64](30, 200) {
		d, w := topologyDice{rand.New(rand.NewPCG(seed, 0))}, newHarnessAt(t, feature.PluginExchanges)
		w.do(d.topology()...)
		for n := range 20 {
			p := d.message(n%5 == 0)
			w.do(p) // deduplication has seen a message that returns to its exchange
			seen[w.checkPrediction(fmt.Sprintf("seed %d, message %d", seed, n), p)] = true
		}
	}
	if !seen[OK] || !seen[NotFound] || !seen[AccessRefused] {
		t.Errorf("the results were only %v", seen)
	}
}

func TestCheckMoveRouteWithUnusualMessages(t *testing.T) {
	w := newHarnessAt(t, feature.PluginExchanges)
	w.do(durableQueue("q0"), exchangeNamed("once", route.Deduplicating, "x-cache-size", int32(2)), bindQueue("once", "q0", ""))
	duplicate := &Publish{Vhost: 1, Exchange: "once", Properties: properties(encodeTable("x-deduplication-header", int32(1)), 2)}
	w.do(duplicate)
	w.is("duplicate", w.checkPrediction("duplicate", duplicate), OK)
	w.do(DeleteQueue{Vhost: 1, Name: "q0"}, durableQueue("q0"))
	w.is("unbound duplicate", w.checkPrediction("unbound duplicate", duplicate), NotFound)

	var keys []any
	for i := range 2 * maxTraceKeys {
		keys = append(keys, fmt.Sprint(i))
	}
	manyKeys := &Publish{Vhost: 1, Properties: properties(array("CC", keys...), 2)}
	w.is("many keys", w.checkPrediction("many keys", manyKeys), NotFound)

	// Dead-lettering adds headers, so stored properties can exceed the limit for publishers.
	large := &Publish{Vhost: 1, RoutingKey: "q0",
		Properties: properties(encodeTable("h", string(make([]byte, maxPropertyBytes))), 2)}
	w.is("large properties", w.checkPrediction("large properties", large), OK)
}

func TestMoveWithinLimitsDropsNothing(t *testing.T) {
	for withinLimits, want := range map[bool][2]uint64{true: {1, 0}, false: {3, 2}} {
		w := newTarget(t)
		c := Move{Queue: w.queue("from"), WithinLimits: withinLimits}
		to := w.one(PutQueue{Vhost: 1, Name: "to", Arguments: encodeTable("x-max-length-bytes", int32(3), "x-expires", int32(50))}).Queue
		for n, body := range []string{"a", "bbb", "c"} {
			w.publish("from", body)
			c.Messages = append(c.Messages, Moved{Sequence: uint64(n + 1), Message: Publish{RoutingKey: "to", Body: []byte(body)}})
		}
		w.now += 49
		w.is("moved", w.one(c).Messages, want[0])
		w.is("dropped", stateOf(w.Machine).counters.droppedMaxLength, want[1])
		w.is("x-expires starts again", w.Deadlines(to).Unused == w.now+50, withinLimits)
	}
}
