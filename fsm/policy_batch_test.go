package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// Without messages, the settings in between leave no trace. A batch may name a policy twice.
func TestBatchEndsLikeItsPolicies(t *testing.T) {
	definitions := [][]byte{maxLengthOne, maxBytesOne, maxUnackedOne}
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		single, batched := newHarnessAt(t, feature.Max), newHarnessAt(t, feature.Max)
		for _, w := range []*harness{single, batched} {
			for n := range 12 {
				arguments := encodeTable("x-queue-type", []string{"classic", "quorum", "stream"}[n%3])
				w.one(PutQueue{Vhost: 1, Name: longName(n), Durable: true, Arguments: arguments})
				w.one(PutExchange{Vhost: 1, Name: longName(n), Type: route.Direct})
			}
		}
		for step := range 20 {
			batch := PutPolicies{Vhost: 1}
			var puts []Command
			for range 1 + random.IntN(5) {
				put := PutPolicy{Vhost: 1, Name: fmt.Sprint(random.IntN(4)), Pattern: costlyPattern(random.IntN(3)),
					Priority: random.Int64N(3), Definition: definitions[random.IntN(3)],
					ApplyTo: []string{"all", "queues", "quorum_queues", "streams", "exchanges"}[random.IntN(5)]}
				if random.IntN(3) == 0 {
					put.Operator, put.Definition = true, definitions[random.IntN(2)]
				}
				batch.Policies, puts = append(batch.Policies, put), append(puts, put)
			}
			single.do(puts...)
			c := Command(batch)
			if step%2 == 0 {
				c = batched.matched(c).(*Matched)
			}
			batched.is("the result", batched.one(c), Result{})
			if step%7 == 0 {
				batched.reload()
			}
			batched.is("the objects' policies", batched.policiesByObject(), single.policiesByObject())
			batched.is("the vhost's size", batched.VhostSize(1), single.VhostSize(1))
			batched.is("the hash", stateOf(batched.Machine).hash(), stateOf(single.Machine).hash())
		}
	}
}

func TestBatchGivesQueuesOnlyTheirFinalLimits(t *testing.T) {
	limit := func(name, pattern string, priority int64, n int32) PutPolicy {
		return PutPolicy{Vhost: 1, Name: name, Pattern: pattern, ApplyTo: "all", Priority: priority,
			Definition: encodeTable("max-length-bytes", n)}
	}
	w := newHarnessAt(t, feature.Max)
	w.do(limit("own", "^q", 9, 1<<20), limit("fallback", "^q", 0, 2))
	w.filledQueue("q", 100, "x-queue-type", "stream")
	w.one(PutPolicies{Vhost: 1, Policies: []PutPolicy{limit("own", "^other", 9, 1<<20), limit("fallback", "^q", 0, 1<<20)}})
	q, _ := w.Queue(1, "q")
	w.is("the policy", q.Policy, "fallback")
	w.is("the messages", q.Messages, uint64(100))
}

func TestRefusedBatchChangesNothing(t *testing.T) {
	w := newHarnessAt(t, feature.Max)
	w.queue("q")
	w.one(policyFor("old", "^q"))
	w.one(PutLimit{Vhost: 1, Name: "max-topology-bytes", Value: int64(w.VhostSize(1).TopologyBytes)})
	policies, objects := w.Policies(1, false), w.policiesByObject()
	for reason, last := range map[string]PutPolicy{"Validation failed": policyFor("new", "["), "max-topology-bytes": policyFor("new", "q")} {
		w.wantRefusal(w.one(PutPolicies{Vhost: 1, Policies: []PutPolicy{policyFor("old", "^x"), last}}), reason)
		w.is("the policies", w.Policies(1, false), policies)
		w.is("the objects' policies", w.policiesByObject(), objects)
	}
	w.is("a missing vhost", w.one(PutPolicies{Vhost: 99}).Code, NotFound)
}
