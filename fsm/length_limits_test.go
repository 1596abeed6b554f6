package fsm

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// After a limit is lowered, the excess is dropped over many entries, so that no single entry blocks
// Apply for long.
func TestLoweredLimitIsEnforcedInSteps(t *testing.T) {
	m := New(Options{})
	q := mustApply(t, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-dead-letter-exchange", "amq.fanout")})[0].Queue
	p := &Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}}
	index := uint64(1)
	publish := func(n int) (dropped uint64) {
		t.Helper()
		index++
		before := m.Totals().DroppedMaxLength
		if _, err := m.Apply(index, 1, benchEntry(index, p, n)); err != nil {
			t.Fatal(err)
		}
		return m.Totals().DroppedMaxLength - before
	}
	for range 100 {
		publish(2000)
	}
	index++
	mustApply(t, m, index, PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "all", Definition: encodeTable("max-length", int32(10))})
	if got, limit := publish(100), uint64(maxDropped+100*minDropped); got < maxDropped || got > limit {
		t.Errorf("one entry dropped %d messages, want between maxDropped and %d", got, limit)
	}
	for slices.Contains(m.Overfull(), q) {
		index++
		mustApply(t, m, index, Trim{Queue: q, Limit: 10_000})
	}
	if info, _ := m.QueueByNumber(q); info.Messages != 10 || publish(100) != 100 {
		t.Errorf("queue has %d messages, want it to stay at 10", info.Messages)
	}
}

// The number of messages that an entry drops from each queue must not depend on the routing order,
// which differs on a restored node.
func TestLoweredLimitDropsDeterministically(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	l.apply(PutExchange{Vhost: 1, Name: "e", Type: route.Fanout}, PutQueue{Vhost: 1, Name: "a", Durable: true}, PutQueue{Vhost: 1, Name: "b", Durable: true},
		PutBinding{Vhost: 1, Source: "e", Destination: "b"}, PutBinding{Vhost: 1, Source: "e", Destination: "a"})
	p := &Publish{Vhost: 1, Exchange: "e", Properties: []byte{0, 0}}
	for range 35 {
		l.index++
		if _, err := m.Apply(l.index, 1, benchEntry(l.index, p, 2000)); err != nil {
			t.Fatal(err)
		}
	}
	l.apply(PutPolicy{Vhost: 1, Name: "p", Pattern: ".", ApplyTo: "queues", Definition: encodeTable("max-length", int32(10))})
	l.addRestored()
	l.apply(p)
	l.apply(p, p)
}
