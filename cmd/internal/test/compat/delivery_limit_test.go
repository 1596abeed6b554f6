package compat

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const levelDefaultDeliveryLimit = 28

// writeDefaultDeliveryLimit leaves a dead letter in its queue, because its destination does not exist.
func writeDefaultDeliveryLimit(t *testing.T, w *writer) {
	s := w.endpoint.connect(t, "/")
	defer s.close()
	s.request("PUT", "global-parameters/"+fsm.DeliveryLimitParameter, `{"value": 50}`)
	s.queue("poisoned", table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"}, "first")
	failUntilDead(s)
}

func failUntilDead(s *session) {
	for range 51 {
		check(s.t, s.get("poisoned").Nack(s.ctx, true))
	}
	if d, err := s.ch.Get(s.ctx, "poisoned", false); d != nil || err != nil {
		s.t.Fatalf("got the delivery %v and the error %v, want neither", d, err)
	}
}

func checkDefaultDeliveryLimit(t *testing.T, n *node, level uint16) {
	if level >= levelDefaultDeliveryLimit {
		s := n.endpoint.connect(t, "/")
		defer s.close()
		s.queue("parked", nil)
		s.awaitIDs("parked", "first")
		s.publish("", "poisoned", message("second", nil))
		failUntilDead(s)
		s.awaitIDs("parked", "first second")
	}
}
