package fsm

import "testing"

func TestOnceTakesEffectOnlyOnce(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	purge := Once{[]byte("client"), 1, Purge{Queue: q}}
	w.do(raiseTo(LevelOnce - 1)...)
	w.wantRefusal(w.one(purge), "feature level 8")
	w.do(RaiseFeatureLevel{Level: LevelOnce})
	w.publish("q", "a", "b")
	w.is("purged", w.one(purge).Messages, uint64(2))
	w.publish("q", "c")
	w.reload()
	w.wantRefusal(w.one(purge), "already taken effect")
	messages, ok := w.Outcome(purge.Client, 1)
	w.is("outcome", []any{messages, ok, w.bodies(q)}, []any{uint64(2), true, "c"})

	w.is("a refusal", w.one(Once{purge.Client, 2, DeletePolicy{Vhost: 1, Name: "p"}}).Code, NotFound)
	_, ok = w.Outcome(purge.Client, 2)
	w.is("a refusal is recorded", ok, false)
	w.do(Once{purge.Client, 3 + ProducerWindow, PutVhost{"v"}})
	w.is("a forgotten request", []any{w.one(purge).Code, w.bodies(q)}, []any{SequenceTooOld, "c"})

	for _, invalid := range []Once{{nil, 1, purge.Command}, {make([]byte, 65), 1, purge.Command}, {purge.Client, 1, purge}} {
		w.is("an invalid command passes Check", Check(invalid) == nil, false)
	}
}
