package compat

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// writeHeld creates what only a hold keeps. The session stays connected until the backup is taken.
func writeHeld(s *session) {
	s.queue("held-queue", table{"x-expires": 60_000, "x-max-length": 1}, "a")
	s.get("held-queue")
	s.publish("", "held-queue", message("b", nil))
	s.queue("held-stream", table{"x-queue-type": "stream", "x-max-age": "1m"}, "0")
	disconnect(s.connectMQTT("held-client", false), mqttTimer)
}

// writeRecovery uses the commands of feature level 21 that a restore does not.
func writeRecovery(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue("unmoved", nil, "a", "b")
	s.queue("moved", table{"x-max-length": 1})
	s.request("POST", "queues/%2F/unmoved/move", `{"target": "queue", "to": "moved"}`)
	s.close()
	appendCommands(t, w, v, "moved", func(b *fsm.Batch, _ uint64) { b.Append(fsm.RecordRecovery{ID: "recovered"}) })
}

func checkHeld(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelHold {
		return
	}
	var got []string
	removals, _ := n.Machine().Removals()
	for _, r := range removals {
		got = append(got, fmt.Sprint(r.Name, " ", r.Messages))
	}
	slices.Sort(got)
	if want := []string{"held-client 0", "held-queue 2", "held-stream 1"}; !slices.Equal(got, want) {
		t.Errorf("the hold keeps %q, want %q", got, want)
	}
	s := n.endpoint.connect(t, "/")
	defer s.close()
	s.expectIDs("moved", "a")
	s.expectIDs("unmoved", "b")
}
