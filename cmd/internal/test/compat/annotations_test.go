package compat

import (
	"testing"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// This file writes and checks what feature level 12 adds.

// writeAnnotations annotates the first message of a queue in the virtual host "/".
func writeAnnotations(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue("annotated", nil)
	for _, id := range []string{"a", "b"} {
		s.publish("", "annotated", message(id, table{"x-opt-a": "published"}))
	}
	s.close()
	appendCommands(t, w, v, "annotated", func(b *fsm.Batch, queue uint64) {
		for _, added := range []map[string]any{{"x-opt-a": "1", "x-opt-b": "1"}, {"x-opt-b": "2", "x-delay": "ignored"}} {
			fields, err := amqp091.AppendMap(nil, added)
			check(t, err)
			b.Append(fsm.Annotate{Queue: queue, Sequence: 1, Fields: fields})
		}
	})
}

// appendCommands stops the binary, and appends commands for a queue in the virtual host "/" to its log
// with the code of this tree.
func appendCommands(t *testing.T, w *writer, v variant, queue string, add func(b *fsm.Batch, queue uint64)) {
	appendInVhost(t, w, v, func(b *fsm.Batch, m *fsm.Machine, vhost uint64) {
		q, _ := m.Queue(vhost, queue)
		add(b, q.Number)
	})
}

// appendInVhost is appendCommands for commands that need the number of the virtual host "/".
func appendInVhost(t *testing.T, w *writer, v variant, add func(b *fsm.Batch, m *fsm.Machine, vhost uint64)) {
	// A node that records its level only after a restart also takes a snapshot.
	await(t, "the level to be recorded", func() bool { return cluster.CheckDataDir(vfs.OS{}, w.dir, fsm.MaxFeatureLevel()-1) != nil })
	w.kill()

	n := open(t, w.dir, v)
	await(t, "the log to be replayed", func() bool { return n.Node().Leadership().Local && n.Node().Barrier(t.Context()) == nil })
	vhost, _ := n.Machine().Vhost("/")
	var b fsm.Batch
	b.Begin(n.Node().Leadership().Term, 0, 0, 0)
	add(&b, n.Machine(), vhost.Number)
	applied := make(chan error, 1)
	n.Node().Propose(b.Finish(), func(err error) { applied <- err })
	check(t, <-applied)
	n.stop()
	check(t, w.nodes.StartAll())
}

func checkAnnotations(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelAMQP10 {
		return
	}
	s := n.endpoint.connect(t, "/")
	defer s.close()
	for _, want := range [][3]any{{"1", "2"}, {"published"}} {
		if h := s.get("annotated").Headers; [3]any{h["x-opt-a"], h["x-opt-b"], h["x-delay"]} != want {
			t.Errorf("got headers %v, want the annotations %v", h, want)
		}
	}
}
