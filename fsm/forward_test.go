package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// forward sends bodies, each also as the header "id", to the exchange "x". It describes the queues
// that were withheld from each.
func (w *harness) forward(c Forward, bodies ...string) string {
	for _, body := range bodies {
		properties, _ := amqp091.AppendProperties(nil, &amqp091.Properties{Headers: amqp091.Map{"id": body}})
		c.Operations = append(c.Operations, &Publish{Vhost: 1, Exchange: "x", Properties: properties, Body: []byte(body)})
	}
	var all [][]string
	for _, part := range w.one(&c).Parts {
		var names []string
		for _, withheld := range part.Parts {
			names = append(names, stateOf(w.Machine).queues[withheld.Queue].name)
		}
		all = append(all, names)
	}
	return fmt.Sprint(all)
}

func TestForwardWithholdsTheCopiesForFullQueues(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(15)...)
	w.do(PutExchange{Vhost: 1, Name: "x", Type: route.Fanout, Arguments: encodeTable("x-deduplication-header", "id")})
	small := w.one(PutQueue{Vhost: 1, Name: "small", Durable: true, Arguments: encodeTable("x-max-length-bytes", int64(4),
		"x-overflow", "reject-publish-dlx", "x-dead-letter-exchange", "amq.fanout", "x-deduplication-header", "id")}).Queue
	other := w.queue("other")
	for _, name := range []string{"small", "other"} {
		w.do(PutBinding{Vhost: 1, Source: "x", Kind: ToQueue, Destination: name})
	}
	w.is("routed", w.forward(Forward{}, "a", "long", "b"), "[[] [small] [small]]")
	w.is("dead letters", len(w.observed.Dying), 0)
	w.is("skipped", w.forward(Forward{Skip: []uint64{small}}, "c"), "[[small]]")
	w.is("retried", w.forward(Forward{Only: small}, "a", "b", "long", "c"), "[[] [] [small] [small]]")
	w.is("deleted queue", w.forward(Forward{Only: other + 100}, "c"), "[[]]")
	w.is("other queue", w.bodies(other), "a long b c")

	// A new leader routes a withheld message again, so the exchange must not drop it as a duplicate.
	w.reload()
	w.forward(Forward{}, "c")
	w.is("small queue", w.bodies(small), "a b c")
}
