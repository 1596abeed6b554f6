package compat

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const levelVhostSetup = 23

func writeVhostSetup(t *testing.T, w *writer, v variant) {
	appendCommands(t, w, v, "moved", func(b *fsm.Batch, _ uint64) {
		b.Append(fsm.CreateVhost{Name: "set-up", Setup: []fsm.Command{
			fsm.PutLimit{Name: "max-queues", Value: 7},
			fsm.PutPolicy{Operator: true, Name: "cap", Pattern: ".*", ApplyTo: "queues",
				Definition: []byte("\x0amax-lengthb\x09")},
		}})
	})
}

func checkVhostSetup(t *testing.T, m *fsm.Machine, level uint16) {
	if level < levelVhostSetup {
		return
	}
	v, _ := m.Vhost("set-up")
	if got := m.VhostLimits(v.Number).Queues; got != 7 {
		t.Errorf("max-queues is %d, want 7", got)
	}
	if got := m.Policies(v.Number, true); len(got) != 1 {
		t.Errorf("got the operator policies %v, want one", got)
	}
}
