package compat

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks what feature level 20 adds. The scenario's own connections have
// records, both in the snapshots and at the crashes.

func writeClients(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue("unseen", nil, "a")
	s.close()
	appendCommands(t, w, v, "unseen", func(b *fsm.Batch, queue uint64) {
		for _, kind := range []fsm.SettleKind{fsm.Unseen, fsm.Return, fsm.Unseen, fsm.Unseen} {
			b.Append(fsm.Settle{Queue: queue, Kind: kind, Runs: []fsm.Run{{From: 1, To: 1}}})
		}
		b.Append(fsm.RecordClient{Session: fsm.Session{Term: 1, Number: 1 << 40}, Verifier: []byte("resumed"),
			Put: []fsm.Source{{Queue: queue, Key: []byte("k"), Kept: []fsm.KeptDelivery{{Sequence: 1, Requeues: 4}}}}})
	})
}

func checkUnseen(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelClients {
		return
	}
	vhost, _ := n.Machine().Vhost("/")
	q, _ := n.Machine().Queue(vhost.Number, "unseen")
	kept, _, err := n.Machine().ReadKept(q.Number, 1, 1, 1, 1)
	check(t, err)
	if len(kept) != 1 || kept[0].DeliveryCount != 1 || kept[0].Uncounted != 3 {
		t.Errorf("got %+v, want a message with one failed and three unseen deliveries", kept)
	}
}

func checkClientsAtCrash(t *testing.T, m *fsm.Machine) {
	if m.FeatureLevel() < fsm.LevelClients {
		return
	}
	vhost, _ := m.Vhost(earlyVhost)
	q, _ := m.Queue(vhost.Number, "auto-delete")
	records := m.ClientRecords()
	if !slices.ContainsFunc(records, func(r fsm.RecordClient) bool {
		return slices.ContainsFunc(r.Put, func(s fsm.Source) bool { return s.Queue == q.Number })
	}) {
		t.Errorf("after replay the clients' records are %+v, want one that consumes queue %d", records, q.Number)
	}
}
