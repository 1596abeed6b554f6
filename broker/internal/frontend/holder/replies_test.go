package holder

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

func TestRepeatedRepliesGetTheirFirstOutcome(t *testing.T) {
	s := &Session{holder: &Holder{}, closing: true} // a closing session collects its outcomes in taken
	s.inOutbox.Store(true)
	sender := fsm.Session{Term: 1, Number: 1}
	repeat := func(op uint64) link.Outcome {
		s.receiveReply(nil, &link.Delivery{Origin: sender, Op: op, Message: &fsm.Message{}})
		return *s.replies.taken[len(s.replies.taken)-1].Outcome
	}
	outcomes := []link.Outcome{1: replyRouted, 2: replyRefused, 3: {}, 4: replyRouted, 5: replyRefused, 6: replyRouted}
	for _, op := range []uint64{2, 1, 3, 5, 4, 6} {
		s.resolveReply(replyID{sender, op}, outcomes[op])
	}
	for op := uint64(1); op <= 6; op++ {
		if got := repeat(op); got != outcomes[op] {
			t.Errorf("reply %d: got %+v, want %+v", op, got, outcomes[op])
		}
	}
	for op := range uint64(1000) {
		s.resolveReply(replyID{sender, 7 + op}, replyRefused)
	}
	if got := repeat(2); got != replyRefused {
		t.Errorf("a forgotten refusal became %+v", got)
	}
}
