package fsm

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func allBut(pattern string) PutPolicy {
	return PutPolicy{Vhost: 1, Name: "p", Pattern: pattern, ApplyTo: "all",
		Definition: encodeTable("max-length", int32(9))}
}

func TestPolicyWithLookaroundNeedsItsFeatureLevel(t *testing.T) {
	for _, pattern := range []string{`^(?!amq\.).*`, `(?<=a)b`, `a\Z`, `a(?#note)`} {
		w := newHarness(t)
		c := allBut(pattern)
		for level := range uint16(feature.Lookaround) {
			w.do(RaiseFeatureLevel{Level: level})
			for _, r := range []Result{w.Check(c), w.one(c)} {
				if r.Code != PreconditionFailed || !strings.Contains(r.Message, "finish upgrading") {
					t.Errorf("%s at level %d: %+v", pattern, level, r)
				}
			}
			w.is("policies", len(w.Policies(1, false)), 0)
			malformed := w.one(allBut(pattern + "("))
			w.is("syntax error", strings.Contains(malformed.Message, "missing closing )"), true)
		}
		w.do(RaiseFeatureLevel{Level: feature.Lookaround})
		w.is("check", w.Check(c).Code, OK)
		w.is("created", w.one(c).Created, true)
	}
}

func TestPolicyWithLookaroundSelectsQueuesAfterRestore(t *testing.T) {
	w := newHarness(t)
	w.do(RaiseFeatureLevel{Level: 1}, RaiseFeatureLevel{Level: feature.Lookaround})
	want := map[uint64]string{w.queue("orders"): "p", w.queue("reply_1"): ""}
	check := func() {
		for number, policy := range want {
			info, _ := w.QueueByNumber(number)
			w.is("policy of "+info.Name, info.Policy, policy)
		}
	}
	w.do(allBut(`^(?!(amq\.)|(.*_fanout_)|(reply_)).*`))
	check()
	w.reload()
	want[w.queue("invoices")], want[w.queue("nova_fanout_2")] = "p", ""
	check()
}
