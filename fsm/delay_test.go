package fsm

import (
	"bytes"
	"testing"
)

func TestDelayedPublishInTransactionNeedsNoCapacity(t *testing.T) {
	w := newHarness(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")})
	delayed := &Publish{Vhost: 1, RoutingKey: "q", Properties: properties(encodeTable("x-delay", int32(1000)), 2)}
	w.is("alone", w.one(delayed).Code, OK)
	w.is("in a transaction", w.one(&Transaction{Operations: []Command{delayed}}).Code, OK)
}

// While their destination is full, large delayed messages are retried less often, because each
// retry sends the body through the log.
func TestLargeDelayedMessagesAreRetriedLessOften(t *testing.T) {
	w := newHarness(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")})
	p := &Publish{Vhost: 1, RoutingKey: "q", Properties: properties(encodeTable("x-delay", int32(10)), 2), Body: make([]byte, 16<<20)}
	w.do(p)
	w.now += 10
	for range 3 {
		due := w.Delaying(w.now)
		if len(due) != 1 {
			t.Fatalf("got %d delay queues with due messages, want 1", len(due))
		}
		messages, err := w.ReadDelayed(due[0], w.now, 1, 1)
		if err != nil || len(messages) != 1 {
			t.Fatalf("got %d due messages, error %v; want 1", len(messages), err)
		}
		w.is("released", w.one(&Release{Queue: due[0], Sequence: messages[0].Sequence, Message: *p}), Result{Messages: 1})
		w.is("due too early", len(w.Delaying(w.now+1999)), 0)
		w.now += 3000
	}
}

// TestDelayHeader checks which x-delay values delay a message and how the header looks after
// release, matching RabbitMQ's plugin.
func TestDelayHeader(t *testing.T) {
	for _, c := range []struct {
		value any
		ms    int64
	}{{int8(5), 5}, {int32(5000), 5000}, {int64(86_400_000), 86_400_000}, {"250", 250}, {int32(-5000), 0}, {int32(0), 0}, {"soon", 0}, {"", 0},
		{nil, 0}, {true, 0}, {int64(maxPeriod), maxPeriod}, {int64(maxPeriod + 1), 0}} {
		p := properties(encodeTable("a", "b", "x-delay", c.value, "c", "d"), 2)
		if ms := delayOf(p); ms != c.ms {
			t.Errorf("x-delay %v: delay = %d ms, want %d", c.value, ms, c.ms)
		}
		if c.ms == 0 {
			continue
		}
		if want := properties(encodeTable("a", "b", "x-delay", -c.ms, "c", "d"), 2); !bytes.Equal(negateDelay(p, 2), want) {
			t.Errorf("x-delay %v: released properties = %q, want %q", c.value, negateDelay(p, 2), want)
		}
	}
	for _, p := range [][]byte{nil, {0, 0}, properties(nil, 2), properties(encodeTable("y-delay", int32(5)), 0), properties(encodeTable("a", "\x07x-delayI\x00\x00\x00\x05"), 0)} {
		if ms := delayOf(p); ms != 0 {
			t.Errorf("properties %q: delay = %d ms, want 0", p, ms)
		}
	}
}
