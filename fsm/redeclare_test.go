package fsm

import (
	"math/rand/v2"
	"testing"
)

// randomTopologyCommand draws from so few names and options that declarations often repeat.
func randomTopologyCommand(r *rand.Rand) Command {
	rarely := func() bool { return r.IntN(8) == 0 }
	name := func() string { return []string{"a", "a", "b", "b", "amq.direct", ""}[r.IntN(6)] }
	session := Session{Number: 1 + r.Uint64N(2)}
	var arguments []byte
	if r.IntN(3) == 0 {
		arguments = encodeTable([][]any{{"x-expires", int32(5000)}, {"x-queue-type", "quorum"},
			{"x-queue-type", "stream"}, {"x-max-length", int32(2)}, {"x-max-length", int64(2)},
			{"alternate-exchange", "b"}, {"x-match", "none"}}[r.IntN(7)]...)
	}
	binding := PutBinding{Vhost: 1, Source: name(), Kind: DestinationKind(r.IntN(2)), Destination: name(),
		Arguments: arguments, Session: session}
	switch r.IntN(5) {
	case 0:
		return PutExchange{Vhost: 1, Name: name(), Type: []string{"direct", "headers"}[r.IntN(2)], Durable: !rarely(),
			AutoDelete: rarely(), Internal: rarely(), Arguments: arguments}
	case 1:
		return PutQueue{Vhost: 1, Name: name(), Durable: !rarely(), Exclusive: rarely(), AutoDelete: rarely(),
			Arguments: arguments, Owner: session}
	case 2, 3:
		return binding
	}
	others := []Command{DeleteBinding(binding), DeleteExchange{Vhost: 1, Name: name()},
		DeleteQueue{Vhost: 1, Name: name(), Session: session}, ClientGone{Session: session},
		&Publish{Vhost: 1, RoutingKey: name(), Properties: properties(nil, 2)}, DeletePolicy{Vhost: 1, Name: "p"},
		PutPolicy{Vhost: 1, Name: "p", Pattern: "a", ApplyTo: "queues", Definition: encodeTable("expires", int32(5000))}}
	return others[r.IntN(len(others))]
}

func TestRedeclarationAgreesWithApply(t *testing.T) {
	answered := map[Opcode]int{}
	for seed := range 2 * (MaxFeatureLevel() + 1) {
		w, r := newHarness(t), rand.New(rand.NewPCG(uint64(seed), 0))
		w.do(raiseTo(seed / 2)...)
		for range 1000 {
			w.now++
			w.one(MemberBoots{}) // advances the clock, so that a renewal changes the hash
			c, before := randomTopologyCommand(r), stateOf(w.Machine).hash()
			read, unchanged := w.Redeclaration(c)
			if applied := w.one(c); unchanged {
				answered[OpcodeOf(c)]++
				w.is("result", applied, read)
				w.is("hash", stateOf(w.Machine).hash(), before)
			}
			if t.Failed() {
				t.Fatalf("seed %d: %#v", seed, c)
			}
		}
	}
	if min(answered[OpPutExchange], answered[OpPutQueue], answered[OpPutBinding]) < 100 {
		t.Errorf("too few redeclarations by opcode: %v", answered)
	}
}

func TestRedeclarationIsNotAnsweredDuringRestore(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(MaxFeatureLevel())...)
	c := PutExchange{Vhost: 1, Name: "amq.direct", Type: "direct", Durable: true}
	_, unchanged := w.Redeclaration(c)
	w.is("before the restore", unchanged, true)
	w.is("begin", w.one(BeginRestore{}).Code, OK)
	_, unchanged = w.Redeclaration(c)
	w.is("during the restore", unchanged, false)
}
