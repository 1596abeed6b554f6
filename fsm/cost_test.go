package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func (w *harness) cost(c Command) Cost {
	e := w.Estimator(0)
	defer e.Close()
	return e.Of(c)
}

func TestCostlyRouteIsRefusedWithoutFollowingIt(t *testing.T) {
	w := newHarnessAt(t, feature.VhostLimits)
	w.queue("q")
	for i := range 100 {
		name := fmt.Sprint(i)
		w.do(PutExchange{Vhost: 1, Name: name, Type: route.Topic}, PutBinding{Vhost: 1, Source: name, Destination: "q", Key: "#.z.#"},
			PutBinding{Vhost: 1, Source: "amq.fanout", Kind: ToExchange, Destination: name})
	}
	keys := []byte("\x02CCA\x00\x00\xaf\xc8") // an array of 5,000 × 9 bytes
	for i := range 5000 {
		keys = fmt.Appendf(keys, "S\x00\x00\x00\x04%04d", i)
	}
	p := &Publish{Vhost: 1, Exchange: "amq.fanout", RoutingKey: "z", Properties: properties(keys, 2)}
	whole := w.cost(p)
	w.one(PutLimit{Vhost: 1, Name: "max-transaction-copies", Value: 1})
	if got := w.cost(p); whole.Refusal.Code != OK || got.Refusal.Code != PreconditionFailed || got.Work > whole.Work/2 {
		t.Errorf("got %+v with the limit, and %+v without", got, whole)
	}
	q, _ := w.Queue(1, "q")
	w.is("a move", w.cost(&Move{Queue: q.Number, Messages: []Moved{{Message: *p}}}).Refusal.Code, PreconditionFailed)
	e := w.Estimator(0)
	e.Of(PutBinding{Vhost: 1, Source: "amq.direct", Kind: ToExchange, Destination: "amq.fanout"})
	w.is("a route that is unknown yet is costly", e.Of(&Publish{Vhost: 1, Exchange: "amq.direct"}).Work > minRouteWork, true)
	e.Close()
	w.is("an ordinary publish", w.cost(&Publish{Vhost: 1, Exchange: "amq.fanout"}).Refusal.Code, OK)
	w.is("Apply has no limit", stateOf(w.Machine).router.matcher.MaxSteps, 0)
}

func TestEstimateDoesNotRelyOnDeduplication(t *testing.T) {
	w := newHarnessAt(t, feature.VhostLimits)
	w.one(PutExchange{Vhost: 1, Name: "x", Type: route.Deduplicating, Arguments: encodeTable("x-cache-size", int32(1))})
	for _, name := range []string{"a", "b"} {
		w.do(PutQueue{Vhost: 1, Name: name}, PutBinding{Vhost: 1, Source: "x", Destination: name})
	}
	p := &Publish{Vhost: 1, Exchange: "x", Properties: properties(encodeTable("x-deduplication-header", "v"), 2)}
	w.one(p)
	w.is("further copies", w.cost(p).Copies, int64(1))
	w.is("queues that the duplicate reaches", w.one(p).Routed, uint32(0))
}

func TestLargeHeadersCountTowardsTheSizeOfARead(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	for range 20 {
		w.one(&Publish{Vhost: 1, RoutingKey: "q", Properties: properties(encodeTable("h", strings.Repeat("x", 100_000)), 2)})
	}
	w.is("messages in 1 MiB", strings.Count(w.bodies(q), " ")+1, 10)
}
