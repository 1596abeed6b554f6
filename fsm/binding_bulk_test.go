package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func TestDeletingAQueueWithMostBindingsKeepsTheOthers(t *testing.T) {
	for _, kind := range []string{route.Direct, route.Fanout, route.Topic, route.Headers, route.ConsistentHash} {
		t.Run(kind, func(t *testing.T) {
			w := newHarnessAt(t, feature.PluginExchanges)
			kept := []Command{bindQueue("x", "a", "7", "n", int32(7)), bindQueue("x", "z", "7", "n", int32(7))}
			// The exchange "q" shares its name with the queue. Deleting the queue deletes the exchange
			// "temporary", and with it a binding of "x".
			all := append([]Command{durableQueue("a"), durableQueue("q"), durableQueue("z"), exchangeNamed("x", kind),
				exchangeNamed("q", route.Fanout), autoDelete("temporary"), bindExchange("x", "temporary", "1"),
				bindExchange("x", "q", "1")}, kept...)
			for i := range int32(2 * minBulkBindings) {
				key := fmt.Sprint(i + 1)
				all = append(all, bindQueue("x", "q", key, "n", i), bindQueue("temporary", "q", key))
			}
			w.do(append(all, bindQueue("amq.direct", "q", "k"))...)
			w.is("exchanges to index again", len(stateOf(w.Machine).vhosts[1].queues["q"].bulkSources()), 2)

			w.do(DeleteQueue{Vhost: 1, Name: "q"})
			checkRoutingIndexes(t, stateOf(w.Machine))
			var left []string
			for _, b := range w.Bindings(1) {
				left = append(left, b.Source+">"+b.Destination)
			}
			w.is("bindings", left, []string{"x>a", "x>q", "x>z"})
			w.is("auto-delete exchange is gone", stateOf(w.Machine).vhosts[1].exchanges["temporary"] == nil, true)

			w.do(DeleteExchange{Vhost: 1, Name: "q"})
			want := uint32(2)
			if kind == route.ConsistentHash {
				want = 1
			}
			w.is("routed", w.routed("x", "7", "n", int32(7)), want)
			w.do(DeleteBinding(kept[0].(PutBinding)), DeleteBinding(kept[1].(PutBinding)))
			w.is("routed without bindings", w.routed("x", "7", "n", int32(7)), uint32(0))
		})
	}
}
