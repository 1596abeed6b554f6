package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// effective returns the keys that a queue of the vhost "/" gets from its policies.
func (w *harness) effective(queue string) string {
	vhost, _ := w.Vhost("/")
	info, _ := w.Queue(vhost.Number, queue)
	fields, _ := table.Parse(info.Definition, nil)
	var settings []string
	for _, f := range fields {
		settings = append(settings, fmt.Sprint(f.Name, "=", f.Text()))
	}
	return strings.Join(settings, " ")
}

func TestWorkQueuePolicyJoinsTheOrdinaryOne(t *testing.T) {
	for _, ordinary := range []string{"DLX", "retries"} { // one sorts before "jobs", and one after
		w := newHarnessAt(t, feature.CombinedPolicies)
		w.queue("old")
		w.do(policyNamed(ordinary, 0, "dead-letter-exchange", "dlx"), policyNamed("jobs", 0, "max-unacked", int32(20)),
			policyNamed("lesser", -1, "delivery-rate", "1/m"))
		w.queue("new")
		const both = "dead-letter-exchange=dlx max-unacked=20"
		w.is("an existing queue", w.effective("old"), both)
		w.is("a new queue", w.effective("new"), both)
		w.is("the first policy", w.policiesOf(w.queueNumber("old")), min(ordinary, "jobs")+"/")
		w.reload()
		w.is("after a snapshot", w.effective("old"), both)
		restored := newHarnessAt(t, feature.CombinedPolicies)
		restored.do(PutVhost{Name: "v"}, DeleteVhost{Name: "v"}) // the restored vhost gets another number
		restored.restoreFrom(w, FinishRestore{})
		restored.is("after a restore", restored.effective("old"), both)
		w.do(DeletePolicy{Vhost: 1, Name: "jobs"})
		w.is("the next of its kind", w.effective("old"), "dead-letter-exchange=dlx delivery-rate=1/m")
	}
}

func TestPrecedenceDecidesSharedKeysAndOperatorsCapThem(t *testing.T) {
	w := newHarnessAt(t, feature.CombinedPolicies)
	w.queue("q")
	limit := policyNamed("cap", 0, "message-ttl", int32(50))
	limit.Operator = true
	w.do(limit, policyNamed("a", 0, "max-unacked", int32(9), "message-ttl", int32(99)),
		policyNamed("b", 0, "max-unacked", int32(1), "delivery-rate", "1/s"))
	w.is("by name", w.effective("q"), "delivery-rate=1/s max-unacked=9 message-ttl=50")
	w.do(policyNamed("b", 1, "max-unacked", int32(20)))
	w.is("by priority", w.effective("q"), "max-unacked=20 message-ttl=50")
	w.do(policyNamed("b", 1, "max-unacked", int32(20), "expires", int32(1e6)))
	w.is("with another key, it displaces the other", w.effective("q"), "expires=1000000 max-unacked=20 message-ttl=50")

	limit.Definition = encodeTable("max-unacked", int32(1))
	w.wantRefusal(w.one(limit), "'max-unacked' is not a recognised operator policy setting")
}

func TestWorkQueuePolicySelectsNoStreamOrExchange(t *testing.T) {
	w := newHarnessAt(t, feature.CombinedPolicies)
	stream := w.typedQueue("s", "stream")
	ordinary, work := policyNamed("ordinary", 0, "max-age", "1h"), policyNamed("work", 9, "max-unacked", int32(1))
	ordinary.ApplyTo, work.ApplyTo = "all", "all"
	w.do(ordinary, work)
	exchange, _ := w.Exchange(1, "amq.topic")
	w.is("the exchange", exchange.Governed, Governed{Policy: "ordinary", Definition: ordinary.Definition})
	w.is("the stream", w.policiesOf(stream), "ordinary/")
}

func TestUpgradeChangesNoQueuesSettings(t *testing.T) {
	prepare := func() *harness {
		w := newHarnessAt(t, feature.CombinedPolicies-1)
		w.queue("q")
		w.do(policyNamed("short", 0, "max-length", int32(1)), policyNamed("work", 1, "max-unacked", int32(20)))
		return w
	}
	raised, restored, restoredTwice := prepare(), newHarnessAt(t, feature.CombinedPolicies), newHarnessAt(t, feature.CombinedPolicies)
	raised.do(RaiseFeatureLevel{Level: feature.CombinedPolicies})
	restored.restoreFrom(prepare(), FinishRestore{})
	restoredTwice.restoreFrom(restored, FinishRestore{})
	for _, w := range []*harness{raised, restored, restoredTwice} {
		vhost, _ := w.Vhost("/")
		put := func(p PutPolicy) {
			p.Vhost = vhost.Number
			w.is("the refusal", w.one(p).Message, "")
		}
		w.is("at the level", w.effective("q"), "max-unacked=20")
		put(policyNamed("work", 1, "max-unacked", int32(20)))
		w.is("applied again", w.effective("q"), "max-unacked=20")
		put(policyNamed("work", 1, "message-ttl", int32(1e6)))
		put(policyNamed("work", 2, "max-unacked", int32(30)))
		w.reload()
		w.is("replaced", w.effective("q"), "max-unacked=30")
		w.do(DeletePolicy{Vhost: vhost.Number, Name: "work"})
		put(policyNamed("work", 1, "max-unacked", int32(20)))
		w.is("deleted and set again", w.effective("q"), "max-length=1 max-unacked=20")
	}
}

func TestHashTellsWhetherAPolicyCombines(t *testing.T) {
	put, raise := policyNamed("work", 0, "max-unacked", int32(1)), RaiseFeatureLevel{Level: feature.CombinedPolicies}
	early, late := newHarnessAt(t, raise.Level-1), newHarnessAt(t, raise.Level-1)
	early.do(put, raise)
	late.do(raise, put)
	_, earlyHash := early.Hash()
	_, lateHash := late.Hash()
	early.is("the hashes differ", earlyHash != lateHash, true)
	early.is("the exports differ", bytes.Equal(exportOf(t, early.Machine), exportOf(t, late.Machine)), false)
}
