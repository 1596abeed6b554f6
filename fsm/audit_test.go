package fsm

import (
	"bytes"
	"testing"
)

func TestRule15AuditDetectsDivergence(t *testing.T) {
	good, bad := newHarness(t), newHarness(t)
	both := func(c ...Command) {
		good.do(c...)
		bad.do(c...)
	}
	both(PutQueue{Vhost: 1, Name: "q", Durable: true})
	q, _ := bad.Queue(1, "q")
	both(&Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2), Body: []byte("a")})
	flipped := stateOf(bad.Machine).queues[q.Number]
	flipped.mark = 77 // simulate memory corruption
	stateOf(bad.Machine).touch(flipped)
	both()
	index, hash := good.Hash()
	both(Audit{Index: index, Version: HashVersion + 1, Hash: hash})
	bad.is("unknown version", bad.observed.Suspect, (*Audit)(nil))
	both(Audit{Index: index + 5000, Version: HashVersion, Hash: hash})
	bad.is("unknown index", bad.observed.Suspect, (*Audit)(nil))
	both(Audit{Index: index, Version: HashVersion, Hash: hash})
	good.is("suspect on the healthy node", good.observed.Suspect, (*Audit)(nil))
	bad.is("suspect on the corrupt node", bad.observed.Suspect, &Audit{Index: index, Version: HashVersion, Hash: hash})
	both()
	bad.is("suspect in the following entry", bad.observed.Suspect, (*Audit)(nil))

	var b bytes.Buffer // repair the corrupt node from the healthy node's exported state
	at, err := good.Export(&b)
	if err != nil || at != good.index {
		t.Fatal(err)
	}
	must(t, bad.Replace(&b))
	bad.is("notification", bad.observed, Applied{Index: at, Term: 1, Replaced: true})
	if _, ok := bad.HashAt(index); ok {
		t.Error("a hash from before the repair is still retained")
	}
	if r, err := bad.Apply(at, 1, nil); r != nil || err != nil {
		t.Errorf("an entry covered by the repair was not skipped: %v, %v", r, err)
	}
	for range 3 {
		both(&Publish{Vhost: 1, RoutingKey: "q", Body: []byte("b")})
		_, h := good.Hash()
		if k, ok := bad.HashAt(good.index); !ok || k != h {
			t.Fatalf("after the repair the hashes are %x and %x", h, k)
		}
	}
	both(Audit{Index: good.index, Version: HashVersion, Hash: func() uint64 { _, h := good.Hash(); return h }()})
	bad.is("after the repair", bad.observed.Suspect, (*Audit)(nil))
}

func TestRule15HashesOfTheLast1024Entries(t *testing.T) {
	w := newHarness(t)
	var first uint64
	for i := range 1025 {
		w.do(Mark{})
		if i == 0 {
			_, first = w.Hash()
		}
	}
	if _, ok := w.HashAt(1); ok {
		t.Error("the 1025th most recent hash is still retained")
	}
	if h, ok := w.HashAt(2); !ok || h == 0 || first == 0 {
		t.Error("the 1024th most recent hash is missing")
	}
	if _, ok := w.HashAt(0); ok {
		t.Error("HashAt(0) returned a hash")
	}
}

// A state hash that an Audit command checked stays available to other nodes, however many entries
// follow.
func TestRule15AuditedHashIsRetained(t *testing.T) {
	w := newHarness(t)
	w.do(Mark{})
	audited, hash := w.Hash()
	w.do(Audit{Index: audited, Version: HashVersion, Hash: hash})
	for range 2 * recentHashes {
		w.do(Mark{})
	}
	if got, ok := w.HashAt(audited); !ok || got != hash {
		t.Errorf("HashAt = %x, %t; want %x", got, ok, hash)
	}
	if _, ok := w.HashAt(audited + 2); ok {
		t.Error("an old hash that was not audited is still retained")
	}
}
