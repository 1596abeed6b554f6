package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func publishWithHeaders(exchange, key string, pairs ...any) *Publish {
	return &Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Properties: properties(encodeTable(pairs...), 2)}
}

func TestDeduplicationArgumentsAreChecked(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	for _, c := range []struct {
		arguments []byte
		reason    string
	}{
		{encodeTable("x-deduplication-header", int32(1)), "{unacceptable_type,signedint}"},
		{encodeTable("x-deduplication-header", ""), `"header name must be 1 to 255 bytes long, got 0"`},
		{encodeTable("x-deduplication-window", int32(1)), `"requires x-deduplication-header"`},
		{encodeTable("x-deduplication-header", "id", "x-deduplication-window", int32(-1)), "{value_negative,-1}"},
		{encodeTable("x-deduplication-header", "id", "x-deduplication-size", int32(0)), "{value_zero,0}"},
		{encodeTable("x-deduplication-header", "id", "x-deduplication-size", int32(1_000_001)), "{value_too_large,1000001}"},
		{encodeTable("x-deduplication-header", "id", "x-deduplication-size", "many"), `"expected integer, got longstr"`},
	} {
		r := l.apply(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: c.arguments}, PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: c.arguments})
		for i, kind := range []string{"queue 'q'", "exchange 'e'"} {
			if r[i].Code != PreconditionFailed || !strings.HasSuffix(r[i].Message, kind+" in vhost '/': "+c.reason) {
				t.Errorf("%s: got %q, want reason %s", kind, r[i].Message, c.reason)
			}
		}
	}
	once := encodeTable("x-deduplication-header", "id")
	r := l.apply(PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: once}, PutExchange{Vhost: 1, Name: "e", Type: route.Fanout})
	if r[0].Code != OK || r[1].Message != "PRECONDITION_FAILED - inequivalent arg 'x-deduplication-header' for exchange 'e' in vhost '/': received none but current is the value 'id' of type 'longstr'" {
		t.Errorf("declare returned %+v, redeclare without the argument returned %+v", r[0], r[1])
	}
}

// TestDuplicatesByTypeAndValue checks which header values count as equal.
func TestDuplicatesByTypeAndValue(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	l.apply(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-deduplication-header", "id")})
	for i, c := range []struct {
		value any
		again bool
	}{
		{"1", false}, {"1", true}, {int32(1), false}, {int64(1), true}, {int8(1), true}, {true, false}, {true, true}, {false, false},
		{"", false}, {"", true}, {nil, false}, {nil, false}, {strings.Repeat("x", 1<<16), false}, {strings.Repeat("x", 1<<16), true},
		{strings.Repeat("x", 1<<16-1) + "y", false},
	} {
		before, _ := m.Queue(1, "q")
		r := l.apply(publishWithHeaders("", "q", "other", "o", "id", c.value))
		after, _ := m.Queue(1, "q")
		if r[0].Code != OK || r[0].Routed != 1 || (after.Duplicates > before.Duplicates) != c.again || (after.Messages > before.Messages) == c.again {
			t.Errorf("publish %d: %+v, %d duplicates before and %d after, %d messages", i, r[0], before.Duplicates, after.Duplicates, after.Messages)
		}
	}
}

// An exchange drops a duplicate entirely, whereas a queue drops it only for itself. Dead letters
// bypass deduplication, and an unroutable message is not recorded.
func TestExchangeAndQueueDeduplication(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m, New(Options{})}}
	once := encodeTable("x-deduplication-header", "id")
	expect := func(exchange, one, other, total uint64) {
		t.Helper()
		e, _ := m.Exchange(1, "e")
		a, _ := m.Queue(1, "a")
		b, _ := m.Queue(1, "b")
		if e.Duplicates != exchange || a.Messages != one || b.Messages != other || m.Totals().Deduplicated != total {
			t.Fatalf("got %d exchange duplicates, %d and %d messages, %d total duplicates; want %d, %d, %d, %d", e.Duplicates, a.Messages, b.Messages, m.Totals().Deduplicated,
				exchange, one, other, total)
		}
	}
	l.apply(PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: once}, PutExchange{Vhost: 1, Name: "f", Type: route.Fanout})
	if r := l.apply(publishWithHeaders("e", "", "id", "1")); r[0].Routed != 0 || r[0].Duplicate {
		t.Fatalf("unroutable publish: got %+v, want neither routed nor duplicate", r[0])
	}
	l.apply(PutQueue{Vhost: 1, Name: "a", Durable: true, Arguments: once}, PutQueue{Vhost: 1, Name: "b", Durable: true},
		PutQueue{Vhost: 1, Name: "d", Durable: true, Arguments: encodeTable("x-dead-letter-exchange", "e")},
		PutBinding{Vhost: 1, Source: "e", Destination: "a"}, PutBinding{Vhost: 1, Source: "e", Destination: "b"},
		PutBinding{Vhost: 1, Source: "f", Destination: "a"}, PutBinding{Vhost: 1, Source: "f", Destination: "b"})
	r := l.apply(publishWithHeaders("e", "", "id", "1"), publishWithHeaders("e", "", "id", "1"))
	if r[0].Routed != 2 || r[0].Duplicate || r[1].Routed == 0 || !r[1].Duplicate {
		t.Fatalf("%+v", r)
	}
	expect(1, 1, 1, 1)
	if r := l.apply(publishWithHeaders("f", "", "id", "1")); r[0].Routed != 2 || r[0].Duplicate {
		t.Fatalf("publish that is a duplicate in one of two queues: got %+v, want Routed 2", r[0])
	}
	expect(1, 1, 2, 2)
	l.apply(publishWithHeaders("", "d", "id", "1"), Settle{Queue: mustQueue(t, m, "d"), Kind: Reject, Runs: []Run{{From: 1, To: 1}}})
	if r := l.apply(&DeadLetter{Queue: mustQueue(t, m, "d"), Sequence: 1, Message: *publishWithHeaders("", "d", "id", "1")}); r[0].Routed != 2 {
		t.Fatalf("dead letter: got %+v, want Routed 2", r[0])
	}
	expect(1, 2, 3, 2)
	l.apply(DeleteExchange{Vhost: 1, Name: "e"}, DeleteQueue{Vhost: 1, Name: "a"})
	if stateOf(m).dedup.Len() != 0 || stateOf(m).dedup.Values() != 0 {
		t.Fatalf("got %d windows with %d values, want none", stateOf(m).dedup.Len(), stateOf(m).dedup.Values())
	}
}

func mustQueue(t *testing.T, m *Machine, name string) uint64 {
	t.Helper()
	q, ok := m.Queue(1, name)
	if !ok {
		t.Fatalf("queue %s does not exist", name)
	}
	return q.Number
}

// A deduplication value is forgotten exactly at the time limit and the size limit, expired values
// release their memory, and snapshots preserve the recorded values.
func TestDeduplicationWindow(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	l.apply(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-deduplication-header", "id", "x-deduplication-size", int32(3000), "x-deduplication-window", int32(100_000))})
	publish := func(id int) bool {
		before, _ := m.Queue(1, "q")
		l.apply(publishWithHeaders("", "q", "id", fmt.Sprint(id)))
		after, _ := m.Queue(1, "q")
		return after.Messages > before.Messages
	}
	for id := range 3000 {
		if !publish(id) {
			t.Fatalf("new value %d was dropped as a duplicate", id)
		}
	}
	if publish(0) || !publish(3000) || !publish(0) || publish(2) {
		t.Fatal("the window does not hold exactly the last 3000 values")
	}
	l.addRestored()
	for _, m := range l.machines {
		if n := stateOf(m).dedup.Values(); n != 3000 {
			t.Fatalf("got %d recorded values, want 3000", n)
		}
	}
	l.index += 10_000 // each entry advances the clock by 10 ms
	if !publish(1500) || publish(1500) {
		t.Fatal("an expired value was not accepted exactly once")
	}
	l.apply()
	l.apply()
	for _, m := range l.machines {
		if n := stateOf(m).dedup.Values(); n > 1001 {
			t.Fatalf("got %d recorded values, want at most 1001", n)
		}
		checkHash(t, m)
	}
	l.index += 10_000
	l.apply()
	l.apply()
	for _, m := range l.machines {
		if n := stateOf(m).dedup.Values(); n != 0 {
			t.Fatalf("got %d recorded values, want 0", n)
		}
	}
}

// Which deduplication values are evicted must not depend on which queue a message reached first.
func TestDeduplicationEvictionIsDeterministic(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m}}
	once := encodeTable("x-deduplication-header", "id")
	l.apply(PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: once},
		PutQueue{Vhost: 1, Name: "a", Durable: true, Arguments: once}, PutQueue{Vhost: 1, Name: "b", Durable: true, Arguments: once},
		PutBinding{Vhost: 1, Source: "e", Destination: "b"}, PutBinding{Vhost: 1, Source: "e", Destination: "a"})
	l.addRestored()
	for _, m := range l.machines {
		stateOf(m).dedup.Limit = 3000 // the queue that a message reaches first takes the total over this limit
	}
	for id := range 1100 {
		l.apply(publishWithHeaders("e", "", "id", fmt.Sprint(id)))
		if n := stateOf(m).dedup.Values(); n > 3000 {
			t.Fatalf("got %d recorded values, want at most 3000", n)
		}
	}
	l.apply(publishWithHeaders("e", "", "id", "0"), publishWithHeaders("", "a", "id", "0"), publishWithHeaders("", "b", "id", "0"))
}
