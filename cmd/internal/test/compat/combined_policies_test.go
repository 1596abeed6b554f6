package compat

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const levelCombinedPolicies = 28

func writeCombinedPolicies(t *testing.T, w *writer) {
	s := w.endpoint.connect(t, "/")
	defer s.close()
	s.queue("combined", nil)
	s.request("PUT", "policies/%2F/combined-length", `{"pattern": "^combined$", "definition": {"max-length": 9}}`)
	s.request("PUT", "policies/%2F/combined-work", `{"pattern": "^combined$", "priority": 1, "definition": {"max-unacked": 7}}`)
}

func checkCombinedPolicies(t *testing.T, m *fsm.Machine, level uint16) {
	if level < levelCombinedPolicies {
		return
	}
	vhost, _ := m.Vhost("/")
	q, _ := m.Queue(vhost.Number, "combined")
	if q.Policy != "combined-work" || q.SecondPolicy != "combined-length" {
		t.Errorf("got the policies %q and %q, want combined-work and combined-length", q.Policy, q.SecondPolicy)
	}
	if got := m.DeliveryRules(q.Number).MaxUnacked; got != 7 || !q.Limited {
		t.Errorf("got max-unacked %d and a length limit: %t, want 7 and true", got, q.Limited)
	}
}
