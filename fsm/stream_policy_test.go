package fsm

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func policyNamed(name string, priority int64, settings ...any) PutPolicy {
	return PutPolicy{Vhost: 1, Name: name, Pattern: ".*", ApplyTo: "queues", Priority: priority,
		Definition: encodeTable(settings...)}
}

// policiesOf returns the names of a queue's user and operator policy.
func (w *harness) policiesOf(queue uint64) string {
	info, _ := w.QueueByNumber(queue)
	return info.Policy + "/" + info.OperatorPolicy
}

func TestStreamsPassOverPoliciesForQueues(t *testing.T) {
	for _, setting := range [][]any{{"overflow", "reject-publish"}, {"message-ttl", int32(1e6)}, {"expires", int32(1e6)},
		{"max-length", int32(9)}, {"delivery-limit", int32(9)}, {"dead-letter-exchange", "x"}, {"queue-mode", "lazy"},
		{"ha-mode", "all"}, {"target-group-size", int32(3)}, {"delayed-retry-min", int32(9)}} {
		for _, operator := range []bool{false, true} {
			w, s := newStreamHarness(t)
			q := w.queue("q")
			w.publish("s", "a", "b")
			p := policyNamed("queues", 1, append(setting, "max-length-bytes", int32(1))...)
			if p.Operator = operator; w.one(p).Code != OK && operator {
				continue // the key is not allowed in operator policies
			}
			w.publish("s", "c")
			w.is(setting[0].(string), w.bodies(s), "a b c")
			w.is("the stream's policy", w.policiesOf(s), "/")
			w.is("the queue's policy", strings.Trim(w.policiesOf(q), "/"), "queues")
			w.do(policyNamed("next", 0, "max-age", "1h"))
			w.is("the next match", w.policiesOf(s), "next/")
			w.reload()
			w.is("after a snapshot", w.policiesOf(s), "next/")
		}
	}
}

func TestChangingItsKeysChangesWhetherAPolicySelectsStreams(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(policyNamed("p", 0, "max-age", "1h"), policyNamed("p", 0, "max-age", "1s", "message-ttl", int32(1)))
	w.is("with a key for queues", w.policiesOf(s), "/")
	w.do(policyNamed("p", 0, "max-age", "1h"))
	w.is("without it", w.policiesOf(s), "p/")
}

func TestRaisingTheLevelNeverShortensRetention(t *testing.T) {
	prepare := func() *harness {
		w := newHarness(t)
		w.do(raiseTo(feature.StreamPolicies - 1)...)
		tight := policyNamed("tight", 0, "max-length-bytes", int32(1))
		tight.Pattern = "policy"
		w.do(policyNamed("mixed", 1, "max-length-bytes", int32(1e6), "max-age", "1h", "message-ttl", int32(1e6)), tight,
			streamNamed("policy"), streamNamed("bytes", "x-max-length-bytes", int32(1)),
			streamNamed("age", "x-max-age", "1s"), streamNamed("free"))
		for _, name := range []string{"policy", "bytes", "age", "free"} {
			w.publish(name, "a", "b")
		}
		w.is("below the level", w.policiesOf(w.queueNumber("free")), "mixed/")
		return w
	}
	raised, restored, restoredTwice := prepare(), newTarget(t), newTarget(t)
	raised.do(RaiseFeatureLevel{Level: feature.StreamPolicies})
	restored.restoreFrom(prepare(), FinishRestore{})
	restoredTwice.restoreFrom(restored, FinishRestore{})
	for _, w := range []*harness{raised, restored, restoredTwice} {
		w.reload()
		vhost, _ := w.Vhost("/")
		put := func(p PutPolicy) { p.Vhost = vhost.Number; w.is("policy", w.one(p).Message, "") }
		number := func(name string) uint64 { q, _ := w.Queue(vhost.Number, name); return q.Number }
		put(policyNamed("later", 2, "max-length-bytes", int32(1), "overflow", "reject-publish"))
		put(policyNamed("mixed", 1, "max-length-bytes", int32(1e6), "max-age", "1h", "message-ttl", int32(2e6)))
		w.now += 5000
		for name, want := range map[string]string{"policy": "mixed/", "bytes": "mixed/", "age": "mixed/", "free": "/"} {
			w.do(Trim{Queue: number(name), Limit: 9}, Expire{Queue: number(name), Runs: []Run{{From: 1, To: 2}}})
			w.is(name, []string{w.policiesOf(number(name)), w.bodies(number(name))}, []string{want, "a b"})
		}
		w.do(DeletePolicy{Vhost: vhost.Number, Name: "mixed"})
		put(policyNamed("mixed", 1, "message-ttl", int32(1)))
		w.is("after the policy was deleted", w.policiesOf(number("policy")), "tight/")
	}
}

// TestKeptStreamsGolden loads a stored export, because the fixtures never pass through level 7.
func TestKeptStreamsGolden(t *testing.T) {
	const name = "testdata/kept-streams.golden"
	w := newHarness(t)
	if *update {
		w.do(append(raiseTo(feature.StreamPolicies-1), streamNamed("s", "x-max-age", "1s"),
			policyNamed("mixed", 0, "max-age", "1h", "expires", int32(1)), RaiseFeatureLevel{Level: feature.StreamPolicies})...)
		w.is("writing", os.WriteFile(name, exportOf(t, w.Machine), 0o644), nil)
	}
	export, err := os.ReadFile(name)
	w.is("reading", err, nil)
	w.Machine = New(w.options)
	w.is("loading", w.Replace(bytes.NewReader(export)), nil)
	w.is("policy", w.policiesOf(w.queueNumber("s")), "mixed/")
}
