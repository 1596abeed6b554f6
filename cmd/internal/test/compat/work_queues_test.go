package compat

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// scheduledAhead lies between the ages at which the test opens a fixture for the second and third time.
const scheduledAhead = 57 * time.Minute

func writeWorkQueues(t *testing.T, w *writer, v variant) {
	s := w.endpoint.connect(t, "/")
	s.queue("work-paused", nil, "waiting")
	s.queue("work-scheduled", nil)
	s.request("PUT", "policies/%2F/work", `{"pattern": "^work-", "definition": {"delivery-rate": "100/s", "max-unacked": 20,
		"fair-key": "tenant", "delivery-rate-per-key": "50/s", "max-unacked-per-key": 2, "deliver-at-header": "eta"}}`)
	s.publish("", "work-scheduled", message("eta", table{"eta": time.Now().Add(scheduledAhead - time.Minute).Format(time.RFC3339Nano)}))
	for _, id := range []string{"kept", "replaced", "cancelled", "gone", "kept"} {
		s.publish("", "work-scheduled", message(id, table{"x-delay": scheduledAhead, client.DelayIDHeader: id}))
	}
	s.publish("", "work-scheduled", message("cancellation", table{client.DelayCancelHeader: "gone"}))
	s.close()
	appendCommands(t, w, v, "work-paused", func(b *fsm.Batch, queue uint64) { b.Append(fsm.PauseQueue{Queue: queue, Paused: true}) })
}

func checkWorkQueues(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelWorkQueues {
		return
	}
	vhost, _ := n.Machine().Vhost("/")
	q, _ := n.Machine().Queue(vhost.Number, "work-paused")
	want := fsm.DeliveryRules{Paused: true, Interval: 10e6, IntervalPerKey: 20e6, // in ns
		MaxUnacked: 20, MaxUnackedPerKey: 2, FairKey: "tenant"}
	if got := n.Machine().DeliveryRules(q.Number); got != want {
		t.Errorf("got the rules %+v, want %+v", got, want)
	}
	s := n.endpoint.connect(t, "/")
	defer s.close()
	s.publish("", "work-scheduled", message("replacement", table{"x-delay": 1, client.DelayIDHeader: "replaced"}))
	s.publish("", "work-scheduled", message("cancellation", table{client.DelayCancelHeader: "cancelled"}))
	s.awaitIDs("work-scheduled", "replacement")
}

func checkScheduledArrived(t *testing.T, n *node, level uint16) {
	if level >= fsm.LevelWorkQueues {
		s := n.endpoint.connect(t, "/")
		defer s.close()
		s.awaitIDs("work-scheduled", "replacement eta kept")
	}
}
