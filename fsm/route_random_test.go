package fsm

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// newRandomHarness has the x-random exchange "x", which leads to the queue "a" and to the exchange
// "fan" with the queues "b" and "c". The arguments are those of "a".
func newRandomHarness(t *testing.T, arguments ...any) *harness {
	w := newHarnessAt(t, feature.RandomExchange)
	w.do(exchangeNamed("x", route.Random), exchangeNamed("fan", route.Fanout),
		durableQueue("a", arguments...), durableQueue("b"), durableQueue("c"),
		bindQueue("x", "a", "any.#"), bindExchange("x", "fan", "9"), bindQueue("fan", "b", ""), bindQueue("fan", "c", ""))
	w.reload()
	return w
}

func identicalPublishes(exchange string, n int) []Command {
	return slices.Repeat([]Command{&Publish{Vhost: 1, Exchange: exchange, RoutingKey: "source", Body: []byte("m")}}, n)
}

func (w *harness) lengthOf(queue string) int {
	return int(stateOf(w.Machine).vhosts[1].queues[queue].messages.Len())
}

func TestRandomSpreadsIdenticalMessages(t *testing.T) {
	const n = 200
	all := identicalPublishes("x", n)
	// The choice is replicated behaviour: these counts, each near n/2, must never change.
	for name, c := range map[string]struct {
		want    int
		publish func(*harness)
	}{
		"batch":       {99, func(w *harness) { w.do(all...) }},
		"transaction": {101, func(w *harness) { w.do(Transaction{Operations: all}) }},
		"shovel":      {101, func(w *harness) { w.do(PublishOrDefer{Transaction: Transaction{Operations: all}}) }},
		"entries": {95, func(w *harness) {
			for _, p := range all {
				w.do(p)
			}
		}},
		"move": {102, func(w *harness) {
			move := Move{Queue: w.queue("source")}
			w.do(identicalPublishes("", n)...)
			for i := range uint64(n) {
				move.Messages = append(move.Messages, Moved{Sequence: i + 1, Message: Publish{Exchange: "x"}})
			}
			w.do(move)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRandomHarness(t)
			c.publish(w)
			w.is("messages in a", w.lengthOf("a"), c.want)
			w.is("messages in b", w.lengthOf("b"), n-c.want)
		})
	}
}

func TestRandomTransactionKeepsLimits(t *testing.T) {
	queue, vhost := newRandomHarness(t, "x-max-length", int32(5), "x-overflow", "reject-publish"), newRandomHarness(t)
	vhost.do(PutLimit{Vhost: 1, Name: "max-messages", Value: 15})
	for limited, w := range map[string]*harness{"a": queue, "b": vhost} {
		most := 0
		for range 50 {
			w.do(Transaction{Operations: identicalPublishes("x", 10)})
			most = max(most, w.lengthOf(limited))
			w.do(Purge{Queue: w.queueNumber("a")}, Purge{Queue: w.queueNumber("b")}, Purge{Queue: w.queueNumber("c")})
		}
		w.is("most messages in "+limited, most, 5)
	}
}

func TestRandomExchangesChooseIndependently(t *testing.T) {
	w := newRandomHarness(t)
	w.do(exchangeNamed("first", route.DelayedMessage, "x-delayed-type", route.Random),
		bindQueue("first", "a", ""), bindExchange("first", "x", ""))
	w.do(identicalPublishes("first", 4000)...)
	b := w.lengthOf("b")
	if b < 900 || b > 1100 {
		t.Errorf("%d of 4000 messages passed both exchanges, want a quarter", b)
	}
	w.do(DeleteBinding(bindExchange("x", "fan", "9")))
	w.do(identicalPublishes("first", 100)...)
	w.is("messages in a after unbinding", w.lengthOf("a"), 4100-b)
}

func TestRandomIsUnknownBelowItsLevel(t *testing.T) {
	const refusal = "503 COMMAND_INVALID - unknown exchange type 'x-random'"
	newHarnessAt(t, feature.RandomExchange-1).expect(outcomeCase{exchangeNamed("x", route.Random), refusal},
		outcomeCase{exchangeNamed("x", route.DelayedMessage, "x-delayed-type", route.Random), refusal})
}
