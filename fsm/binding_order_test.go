package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// A command's result must not depend on which queue a message reaches first.
func TestResultsDoNotDependOnBindingOrder(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	full := encodeTable("x-max-length", int32(1), "x-overflow", "reject-publish")
	l.apply(PutExchange{Vhost: 1, Name: "full", Type: route.Fanout}, PutExchange{Vhost: 1, Name: "long", Type: route.Fanout},
		PutQueue{Vhost: 1, Name: "a", Durable: true, Arguments: full}, PutQueue{Vhost: 1, Name: "b", Durable: true, Arguments: full},
		PutQueue{Vhost: 1, Name: "c", Durable: true, Arguments: encodeTable("x-max-length-bytes", int32(10))}, PutQueue{Vhost: 1, Name: "d", Durable: true},
		PutQueue{Vhost: 1, Name: "from", Durable: true, Arguments: encodeTable("x-queue-type", "quorum", "x-dead-letter-exchange", "full",
			"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish")},
		PutBinding{Vhost: 1, Source: "full", Destination: "b"}, PutBinding{Vhost: 1, Source: "full", Destination: "a"},
		PutBinding{Vhost: 1, Source: "long", Destination: "d"}, PutBinding{Vhost: 1, Source: "long", Destination: "c"})
	l.addRestored()
	to := func(exchange, key, body string) *Publish {
		return &Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Body: []byte(body)}
	}
	longest := func(p *Publish, queue string, bytes uint64) {
		t.Helper()
		if got, want := l.apply(p)[0].Longest, (Backlog{Queue: mustQueue(t, m, queue), Bytes: bytes}); got.Queue != want.Queue || got.Bytes != want.Bytes {
			t.Errorf("longest queue = %+v, want %+v", got, want)
		}
	}
	longest(to("full", "", "8 bytes."), "a", 8) // queue b is equally long, so the older queue a wins
	longest(to("", "c", "10 bytes.."), "c", 10)
	longest(to("", "d", "8 bytes."), "d", 8)
	longest(to("long", "", "8 bytes."), "d", 16) // queue c had 18 bytes until its limit dropped the oldest message

	from := mustQueue(t, m, "from")
	l.apply(to("", "from", "1"), to("", "from", "2"), &Settle{Queue: from, Kind: Reject, Runs: []Run{{From: 2, To: 2}}})
	for _, c := range []Command{
		&Transaction{Operations: []Command{to("full", "", "")}},
		Move{Queue: from, Messages: []Moved{{Sequence: 1, Message: *to("full", "", "1")}}},
		&DeadLetter{Queue: from, Sequence: 2, Message: *to("", "from", "2")},
	} {
		r := l.apply(c)[0]
		if len(r.Parts) > 0 {
			r = r.Parts[0]
		}
		if r.Code != QueueFull {
			t.Errorf("%T: got %+v, want QueueFull", c, r)
		}
	}
}
