package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// The state applies an acknowledgement before the dispatcher learns of it. A get in between must
// not subtract that message twice.
func TestGetCountsReadyMessagesWhileAnAckIsApplied(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true})
	w.publish("q", "1", "2", "3", "4")
	ch := w.channel(1)
	get := func(wantReady uint64) (sequence uint64) {
		t.Helper()
		found, err := ch.Get(t.Context(), "q", false, func(d *Delivery, ready uint64) {
			if sequence = d.Message.Sequence; ready != wantReady {
				t.Errorf("got %d ready messages after message %d, want %d", ready, sequence, wantReady)
			}
		})
		if err != nil || !found {
			t.Fatalf("got no message: %v", err)
		}
		return sequence
	}
	get(3)
	second := get(2)
	info, _ := a.machine.Queue(1, "q")
	_, err := w.session.submissions.Call(t.Context(), // bypasses the dispatcher
		&fsm.Settle{Queue: info.Number, Kind: fsm.Acknowledge, Runs: []fsm.Run{{From: second, To: second}}})
	check(t, err)
	get(1)
}

// A client may publish a message again as soon as it has it. A queue that deduplicates against its
// contents drops that copy unless the acknowledgement comes first.
func TestAutoAckGetIsSettledBeforeItIsAnswered(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true})
	w.publish("q", "1")
	before, during := w.session.submissions.Position(), uint64(0)
	_, err := w.channel(1).Get(t.Context(), "q", true, func(*Delivery, uint64) {
		during = w.session.submissions.Position()
	})
	check(t, err)
	if during != before+1 {
		t.Errorf("got %d commands before the answer, want the acknowledgement", int64(during-before))
	}
}
