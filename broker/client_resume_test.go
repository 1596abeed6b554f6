package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// The leadership ends while it resumes a client, as in two leader changes in a row.
func TestEndOfLeadershipCancelsNoResumedConsumer(t *testing.T) {
	node := startNode(t, Config{})
	first, secret := node.connect(), []byte("a secret of enough bytes")
	for level := range uint16(fsm.LevelClients) {
		_, err := first.session.submissions.Call(t.Context(), fsm.RaiseFeatureLevel{Level: level + 1})
		check(t, err)
	}
	check(t, first.session.Resume(t.Context(), &native.Resume{Secret: secret}, func(*native.ResumeOK, []*Channel) {}))
	first.declare(Queue{Name: "q", Durable: true})
	first.consume(first.channel(2), Consumer{Queue: "q", Tag: "worker"})
	former := node.broker.serving()
	former.restart()
	eventually(t, "the next leadership serves", func() bool {
		l := node.broker.serving()
		return l != nil && l != former
	})

	second := node.connect()
	second.session.leadership.close()
	err := second.session.Resume(t.Context(), &native.Resume{Secret: secret, Channels: []native.HeldChannel{{Number: 2}},
		Consumers: []native.HeldConsumer{{Channel: 2, ConsumerTag: "worker", Queue: "q"}}},
		func(ok *native.ResumeOK, _ []*Channel) { t.Errorf("an ended leadership has answered with %+v", ok) })
	if len(second.cancelled) > 0 {
		t.Errorf("got the cancellation %+v", <-second.cancelled)
	}
	wantError(t, err, NotLeader, "")
}
