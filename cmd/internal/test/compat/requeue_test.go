package compat

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the uncounted requeues of feature level 17.

func writeRequeues(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue("released", nil)
	s.publish("", "released", message("a", nil))
	s.close()
	appendCommands(t, w, v, "released", func(b *fsm.Batch, queue uint64) {
		for _, kind := range []fsm.SettleKind{fsm.Requeue, fsm.Return, fsm.Requeue} {
			b.Append(fsm.Settle{Queue: queue, Kind: kind, Runs: []fsm.Run{{From: 1, To: 1}}})
		}
	})
}

func checkRequeues(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelRequeue {
		return
	}
	vhost, _ := n.Machine().Vhost("/")
	q, _ := n.Machine().Queue(vhost.Number, "released")
	kept, _, err := n.Machine().ReadKept(q.Number, 1, 1, 1, 1)
	check(t, err)
	if len(kept) != 1 || kept[0].DeliveryCount != 1 || kept[0].Uncounted != 2 {
		t.Errorf("got %+v, want a message with one counted and two uncounted requeues", kept)
	}
}
