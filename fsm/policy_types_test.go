package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

func (w *harness) typedQueue(name, kind string) uint64 {
	c := PutQueue{Vhost: 1, Name: name, Durable: true}
	if kind != "" {
		c.Arguments = encodeTable("x-queue-type", kind)
	}
	return w.one(c).Queue
}

func catchAll(definition []byte) PutPolicy {
	return PutPolicy{Vhost: 1, Name: "all", Pattern: ".*", ApplyTo: "queues", Definition: definition}
}

func TestDeliveryLimitPolicySparesClassicQueuesFromLevel1(t *testing.T) {
	for _, tc := range []struct {
		level      uint16
		kind, want string
	}{{0, "classic", ""}, {1, "classic", "m!"}, {1, "quorum", ""}, {1, "", ""}} {
		for _, operator := range []bool{false, true} {
			w := newHarness(t)
			policy := catchAll(encodeTable("delivery-limit", int32(2)))
			policy.Operator = operator
			q := w.typedQueue("q", tc.kind)
			w.publish("q", "m")
			w.do(policy, RaiseFeatureLevel{Level: tc.level})
			for range 6 {
				w.do(Settle{Queue: q, Kind: Return, Runs: []Run{{From: 1, To: 1}}})
			}
			if got := w.bodies(q); got != tc.want {
				t.Errorf("%+v, operator policy %t: the queue holds %q", tc, operator, got)
			}
		}
	}
}

func TestClassicQueueIgnoresOnlyQuorumPolicyKeys(t *testing.T) {
	w := newHarness(t)
	w.do(RaiseFeatureLevel{Level: 1}, catchAll(encodeTable("consumer-timeout", int32(7), "max-length", int32(9),
		"dead-letter-strategy", "at-least-once", "delayed-retry-min", int32(500), "delivery-limit", int32(2))))
	q := w.typedQueue("q", "classic")
	w.reload()
	info, _ := w.QueueByNumber(q)
	w.is("effective policy", info.Definition, encodeTable("consumer-timeout", int32(7), "max-length", int32(9)))
	w.is("retry", stateOf(w.Machine).queues[q].rules.Retry, arguments.Retry{})
	w.is("max length", stateOf(w.Machine).queues[q].rules.Length, int64(9))
}

func TestRaisingTheLevelKeepsRetainedDeadLetters(t *testing.T) {
	w := newHarness(t)
	w.do(catchAll(encodeTable("dead-letter-exchange", "missing", "dead-letter-strategy", "at-least-once",
		"overflow", "reject-publish")))
	retaining, empty := w.typedQueue("retaining", "classic"), w.typedQueue("empty", "classic")
	w.publish("retaining", "m")
	w.do(Settle{Queue: retaining, Kind: Reject, Runs: []Run{{From: 1, To: 1}}}, RaiseFeatureLevel{Level: 1})
	for range 2 {
		w.do(&DeadLetter{Queue: retaining, Sequence: 1,
			Message: Publish{RoutingKey: "retaining", Properties: properties(nil, 2), Body: []byte("m")}})
		w.is("retained dead letters", stateOf(w.Machine).queues[retaining].messages.DyingLen(), uint64(1))
		w.is("the other queue retains", stateOf(w.Machine).queues[empty].rules.RetainDeadLetters, false)
		w.reload()
	}
}
