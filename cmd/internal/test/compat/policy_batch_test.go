package compat

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const levelPolicyBatches = 29

func writePolicyBatch(t *testing.T, w *writer, v variant) {
	appendInVhost(t, w, v, func(b *fsm.Batch, m *fsm.Machine, _ uint64) {
		vhost, _ := m.Vhost("set-up")
		limit := []byte("\x0amax-lengthb\x07")
		b.Append(fsm.PutPolicies{Vhost: vhost.Number, Policies: []fsm.PutPolicy{
			{Name: "first", Pattern: "^a", ApplyTo: "queues", Priority: 1, Definition: limit},
			{Name: "second", Pattern: "^b", ApplyTo: "all", Definition: limit},
		}})
	})
}

func checkPolicyBatch(t *testing.T, m *fsm.Machine, level uint16) {
	if level < levelPolicyBatches {
		return
	}
	v, _ := m.Vhost("set-up")
	if got := m.Policies(v.Number, false); len(got) != 2 || got[0].Name != "first" || got[1].Pattern != "^b" {
		t.Errorf("got the policies %v, want first and second", got)
	}
}
