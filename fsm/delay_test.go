package fsm

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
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
		{nil, 0}, {true, 0}, {int64(table.MaxExpiration), table.MaxExpiration}, {int64(table.MaxExpiration + 1), 0}} {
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

func TestNegatedDelayHas32BitsWhileItFits(t *testing.T) {
	for ms, want := range map[int64]any{1: int32(-1), 1 << 31: int32(-1 << 31), 1<<31 + 1: int64(-1<<31 - 1)} {
		got := negateDelay(properties(encodeTable("x-delay", ms), 2), feature.DelayType)
		if !bytes.Equal(got, properties(encodeTable("x-delay", want), 2)) {
			t.Errorf("x-delay %d: released properties = %q, want %v of type %T", ms, got, want, want)
		}
	}
}

// Messages that were delayed below feature.ExchangeDelays also end with their exchange from that
// level on (field report 20).
func TestSharedDelayQueueForgetsDeletedExchanges(t *testing.T) {
	w := newHarnessAt(t, feature.ExchangeDelays-1)
	q := w.queue("q")
	declare := func(name string) {
		w.do(PutExchange{Vhost: 1, Name: name, Type: route.Fanout, Durable: true}, PutBinding{Vhost: 1, Source: name, Destination: "q"})
	}
	delay := func(exchange, body string, ms int32) {
		w.do(&Publish{Vhost: 1, Exchange: exchange, Properties: properties(encodeTable("x-delay", ms), 2), Body: []byte(body)})
	}
	for _, name := range []string{"deleted", "kept", "last"} {
		declare(name)
		delay(name, name, map[bool]int32{false: 10, true: 1000}[name == "last"])
	}
	w.do(RaiseFeatureLevel{Level: feature.ExchangeDelays}, DeleteExchange{Vhost: 1, Name: "deleted"})
	declare("deleted")
	delay("deleted", "new", 20)
	w.reload()
	w.is("counts", w.Delayed(1), map[string]uint64{"deleted": 1, "kept": 1, "last": 1})
	w.now += 20
	due, err := w.ReadDue(1, w.now, 10, 100)
	w.is("error", err, nil)
	for _, m := range due {
		w.do(&Release{Queue: m.Queue, Sequence: m.Sequence, Message: Publish{Exchange: m.Exchange, Properties: m.Properties, Body: m.Body}})
	}
	w.is("released", w.bodies(q), "kept new")
	w.do(DeleteExchange{Vhost: 1, Name: "last"})
	totals := w.Totals()
	w.is("waiting, their bytes, discarded", []uint64{totals.Waiting, totals.WaitingBytes, totals.DelayedDiscarded}, []uint64{0, 0, 2})
}

// Each delaying exchange that a message reaches keeps a copy, which counts towards max-bytes. The
// state does not depend on the order of the bindings.
func TestSeveralExchangesDelayOneMessage(t *testing.T) {
	var hashes []uint64
	for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
		w := newHarnessAt(t, feature.ExchangeDelays)
		q := w.queue("q")
		for _, name := range []string{"a", "b"} {
			w.do(PutExchange{Vhost: 1, Name: name, Type: route.DelayedMessage, Arguments: encodeTable("x-delayed-type", route.Fanout)})
		}
		for _, name := range order {
			w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Kind: ToExchange, Destination: name})
		}
		w.do(PutVhostSettings{Vhost: 1, Settings: VhostSettings{DelayByExchange: true}}, PutLimit{Vhost: 1, Name: "max-bytes", Value: 5})
		p := Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(drawnDelay, 2), Body: []byte("m")}
		w.is("published", w.one(&p), Result{Routed: 2})
		w.publish("q", "m")
		w.is("moved", w.one(&Move{Queue: q, Messages: []Moved{{Sequence: 1, Message: p}}}).Parts[0], Result{Routed: 2})
		w.is("two more copies", w.one(&p).Code, QueueFull)
		w.reload()
		w.is("counts", w.Delayed(1), map[string]uint64{"a": 2, "b": 2})
		_, hash := w.Hash()
		hashes = append(hashes, hash)
	}
	if hashes[0] != hashes[1] {
		t.Errorf("the state hashes %x depend on the order of the bindings", hashes)
	}
}
