package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func policyFor(name, pattern string) PutPolicy {
	return PutPolicy{Vhost: 1, Name: name, Pattern: pattern, ApplyTo: "queues", Definition: maxLengthOne}
}

func listPattern(names int) string {
	var list []string
	for n := range names {
		list = append(list, fmt.Sprintf(`%d\.orders\.created`, n))
	}
	return "^(" + strings.Join(list, "|") + ")$"
}

func TestOnePolicyForEachQueue(t *testing.T) {
	w := newHarnessAt(t, feature.LargePolicies-1)
	want := map[uint64]string{}
	for n := range 600 { // more than positionBits hold
		name := fmt.Sprint("orders.", n)
		put := policyFor(name, "^"+name+"$")
		if n == MaxPolicies {
			w.wantRefusal(w.one(put), "feature level 10")
			w.one(RaiseFeatureLevel{Level: feature.LargePolicies})
		}
		want[w.queue(name)] = name
		w.is(name, w.one(w.matched(put)).Created, true)
	}
	operator := policyFor("cap", costlyPattern(1)+"|orders")
	operator.Operator = true
	w.one(w.matched(operator))
	w.one(w.matched(policyFor("rest", "")))
	w.one(w.matched(DeletePolicy{Vhost: 1, Name: "orders.7"}))
	w.one(w.matched(PutQueue{Vhost: 1, Name: longName(1), Durable: true}))
	want[w.queueNumber("orders.7")], want[w.queueNumber(longName(1))] = "rest", "rest"
	for range 2 {
		got := w.policiesByObject()
		for number, name := range want {
			w.is("policies", got[number], [3]string{name, "", "cap"})
		}
		w.reload()
	}
	restored := newHarnessAt(t, feature.LargePolicies)
	restored.restoreFrom(w, FinishRestore{})
	w.is("policy after a restore", stateOf(restored.Machine).vhostNames["/"].queues["orders.99"].info().Policy, "orders.99")
}

func TestLargePatternsNeedTheirLevel(t *testing.T) {
	w := newHarnessAt(t, feature.LargePolicies-1)
	w.one(PutUser{Name: "u"})
	text, q := listPattern(1000), w.queue("999.orders.created")
	commands := []Command{policyFor("p", text), policyFor("repeated", `^a{1,255}b{1,255}$`),
		PutPermission{Vhost: 1, User: "u", Read: text},
		PutTopicPermission{Vhost: 1, User: "u", Exchange: "amq.topic", Write: text}}
	for _, c := range commands {
		w.wantRefusal(w.one(c), "feature level 10")
	}
	w.one(RaiseFeatureLevel{Level: feature.LargePolicies})
	w.one(PutLimit{Vhost: 1, Name: "max-topology-bytes", Value: 8 << 20})
	for _, c := range append(commands, policyFor("counted", text+`|^\d{4}$`)) {
		w.is("refusal", w.one(c).Message, "")
	}
	w.reload()
	w.is("policy", w.policiesByObject()[q][0], "counted")
	newHarnessAt(t, feature.LargePolicies).restoreFrom(w, FinishRestore{})
}

func TestPatternsOfAVhostHaveATotalSize(t *testing.T) {
	w := newHarnessAt(t, feature.LargePolicies)
	text := "^[" + strings.Repeat("a", (1<<20)/32-3) + "]"
	for n := range 32 {
		w.is("created", w.one(policyFor(fmt.Sprint(n), text)).Created, true)
	}
	w.wantRefusal(w.one(policyFor("more", "a")), "shorten or delete")
	w.is("a replacement", w.one(policyFor("0", "a")).Code, OK)
	w.is("afterwards", w.one(policyFor("more", "a")).Code, OK)
}

func TestRedeclarationComparesValues(t *testing.T) {
	for _, level := range []uint16{feature.ArgumentValues - 1, feature.ArgumentValues} {
		w := newHarnessAt(t, level)
		for n, c := range []struct {
			name, first, second string
			same                bool
		}{
			{"x-max-age", "1D", "24h", true}, {"x-max-age", "1h", "03600s", true}, {"x-max-age", "1Y", "365D", true},
			{"x-max-age", "1M", "1m", false}, {"x-max-age", "1D", "1d", false},
			{"x-queue-leader-locator", "least-leaders", "balanced", true},
			{"x-queue-leader-locator", "client-local", "balanced", false},
		} {
			declare := func(value string) Result {
				return w.one(PutQueue{Vhost: 1, Name: fmt.Sprint(n), Durable: true,
					Arguments: encodeTable("x-queue-type", "stream", c.name, value)})
			}
			w.is("created", declare(c.first).Created, true)
			w.is(fmt.Sprint(level, c), declare(c.second).Code == OK, c.same && level == feature.ArgumentValues)
		}
		untyped := PutQueue{Vhost: 1, Name: "q", Arguments: encodeTable("x-queue-type", "")}
		w.is("an empty type", w.one(untyped).Code == OK, level == feature.ArgumentValues)
	}
}
