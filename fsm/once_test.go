package fsm

import "testing"

func TestOnceTakesEffectOnlyOnce(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	purge := Once{Client: []byte("client"), Number: 1, Command: Purge{Queue: q}}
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

	w.is("a refusal", w.one(Once{Client: purge.Client, Number: 2, Command: DeletePolicy{Vhost: 1, Name: "p"}}).Code, NotFound)
	_, ok = w.Outcome(purge.Client, 2)
	w.is("a refusal is recorded", ok, false)
	w.do(Once{Client: purge.Client, Number: 3 + ProducerWindow, Command: PutVhost{Name: "v"}})
	w.is("a forgotten request", []any{w.one(purge).Code, w.bodies(q)}, []any{SequenceTooOld, "c"})

	for _, invalid := range []Once{{Client: nil, Number: 1, Command: purge.Command}, {Client: make([]byte, 65), Number: 1, Command: purge.Command}, {Client: purge.Client, Number: 1, Command: purge}} {
		w.is("an invalid command passes Check", Check(invalid) == nil, false)
	}
}

func TestOnceIsScopedByVhost(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(LevelOnce)...)
	a, b := w.producerVhost("a"), w.producerVhost("b")
	once := func(vhost, number uint64, c Command) Result {
		return w.one(Once{Vhost: vhost, Client: []byte("c"), Number: number, Command: c})
	}
	put := PutVhost{Name: "v"}
	w.wantRefusal(once(a, 1, put), "feature level 9")
	once(0, 1, put)
	w.do(RaiseFeatureLevel{Level: LevelScopedProducers})
	w.is("the same request in two vhosts", []Code{once(a, 2, put).Code, once(b, 2, put).Code}, []Code{OK, OK})
	w.is("deleting the client's vhost", once(b, 3, DeleteVhost{Name: "b"}).Code, OK)
	w.reload()
	for _, done := range [][2]uint64{{a, 1}, {a, 2}, {b, 3}} {
		w.wantRefusal(once(done[0], done[1], put), "already taken effect")
		_, ok := w.OutcomeIn(done[0], []byte("c"), done[1])
		w.is("outcome is known", ok, true)
	}
}
