package fsm

import (
	"fmt"
	"testing"
)

// producerVhost creates a vhost with a queue "q".
func (w *harness) producerVhost(name string) uint64 {
	w.do(PutVhost{Name: name})
	v, _ := w.Vhost(name)
	w.do(PutQueue{Vhost: v.Number, Name: "q", Durable: true})
	return v.Number
}

func publishAs(vhost uint64, id string, sequence uint64) *Publish {
	return &Publish{Vhost: vhost, RoutingKey: "q", Producer: []byte(id), Sequence: sequence}
}

func TestProducerIDsAreScopedByVhost(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(9)...)
	a, b := w.producerVhost("a"), w.producerVhost("b")
	for _, resent := range []bool{false, true} {
		for _, r := range w.do(publishAs(a, "p", 1), publishAs(b, "p", 1), publishAs(a, "far", 2*ProducerWindow), publishAs(b, "far", 1)) {
			w.is("code and duplicate", []any{r.Code, r.Duplicate}, []any{OK, resent})
		}
		w.reload()
	}
	w.is("transaction", w.one(Transaction{Operations: []Command{publishAs(a, "tx", 2*ProducerWindow), publishAs(b, "tx", 1)}}).Code, OK)
	w.do(DeleteVhost{Name: "a"})
	w.is("producers after a deletion", w.Totals().Producers, 3)
}

func TestResendIsDeduplicatedAcrossTheRiseToScopedProducers(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(8)...)
	a, b := w.producerVhost("a"), w.producerVhost("b")
	w.do(publishAs(a, "p", 1), publishAs(b, "p", 2), publishAs(a, "far", 2*ProducerWindow))
	w.do(RaiseFeatureLevel{Level: 9})
	w.is("a new sequence", w.one(publishAs(a, "p", 3)).Duplicate, false)
	w.reload()
	for _, r := range w.do(publishAs(a, "p", 1), publishAs(b, "p", 2), publishAs(a, "p", 3)) {
		w.is("duplicate", r.Duplicate, true)
	}
	w.is("below the window", w.one(publishAs(a, "far", 1)).Code, SequenceTooOld)
	w.is("the new sequence in another vhost", w.one(publishAs(b, "p", 3)).Duplicate, false)
}

func TestTopologyLimitBoundsProducers(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(9)...)
	a, b := w.producerVhost("a"), w.producerVhost("b")
	w.do(publishAs(b, "p", 1))
	flood := func(prefix string) {
		var all []Command
		for n := range 12_000 {
			all = append(all, publishAs(a, fmt.Sprint(prefix, n), 1))
		}
		w.do(all...)
	}
	const kept = 1 + 4<<20/(320+48)
	flood("x")
	w.do(PutLimit{Vhost: a, Name: "max-topology-bytes", Value: 0})
	w.is("producers once the limit is set", w.Totals().Producers, kept)
	flood("y")
	w.is("producers", w.Totals().Producers, kept)
	for _, r := range w.do(publishAs(b, "p", 1), publishAs(a, "y11999", 1)) {
		w.is("duplicate", r.Duplicate, true)
	}
}

func TestResendIsDeduplicatedAfterARestore(t *testing.T) {
	for _, level := range []uint16{LevelScopedProducers - 1, LevelScopedProducers} {
		source, w := newHarness(t), newHarness(t)
		source.do(raiseTo(level)...)
		source.do(publishAs(source.producerVhost("a"), "p", 1), publishAs(source.producerVhost("b"), "p", 2))
		w.do(raiseTo(LevelScopedProducers)...)
		w.restoreFrom(source, FinishRestore{})
		w.reload()
		a, _ := w.Vhost("a")
		w.is("a resend", w.one(publishAs(a.Number, "p", 1)).Duplicate, true)
		w.is("the other vhost's sequence", w.one(publishAs(a.Number, "p", 2)).Duplicate, level < LevelScopedProducers)
	}
}
