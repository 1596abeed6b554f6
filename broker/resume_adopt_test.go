package broker

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// resume returns the client's session as if a holder had reported a consumer of each queue.
func (w *testClient) resume(queues ...string) resumed {
	ch := link.ChannelState{Number: 1}
	for i, name := range queues {
		_, d, err := w.session.findQueue(testContext(w.t), name)
		check(w.t, err)
		ch.Consumers = append(ch.Consumers, link.Subscription{ID: uint64(i + 1), Number: d.Queue().Number,
			Consumer: link.Consumer{Queue: name, Tag: name}})
	}
	a := &attachment{session: w.session}
	return resumed{a, &link.SessionState{Channels: []link.ChannelState{ch}}}
}

func TestTakeoverMatchesNoPatternAndDeliversNothingUnchecked(t *testing.T) {
	node := startNode(t, Config{})
	restricted := node.connect()
	for level := range uint16(2) {
		_, err := restricted.session.submissions.Call(t.Context(), fsm.RaiseFeatureLevel{Level: level + 1})
		check(t, err)
	}
	queues := []string{"revoked", "allowed"}
	for _, name := range queues {
		restricted.declare(Queue{Name: name})
		restricted.publish(name, "body")
	}
	_, err := restricted.session.PutPermission(t.Context(), fsm.PermissionInfo{Vhost: "/", User: "guest", Read: "^allowed$"})
	check(t, err)
	id, refusal := node.broker.Authenticate(t.Context(),
		auth.Login{Method: auth.ByPassword, User: "guest", Secret: "guest", Peer: "127.0.0.1:1", Local: "127.0.0.1:5672"})
	if refusal != nil {
		t.Fatal(refusal)
	}
	check(t, restricted.session.grantAccess(id))

	l := node.broker.serving()
	l.links.serving = make(chan struct{})
	l.adopt([]resumed{restricted.resume(queues...)})
	for _, d := range l.allDispatchers() {
		check(t, d.Flush(t.Context()))
	}
	if decided := len(restricted.cancelled) + len(restricted.delivered); decided > 0 {
		t.Fatalf("%d consumers were cancelled or served during the takeover", decided)
	}

	close(l.links.serving)
	restricted.next("allowed", "body")
	if c := <-restricted.cancelled; c.ConsumerTag != "revoked" || c.Cause != ReadRevoked {
		t.Errorf("got the cancellation %+v", c)
	}
	restricted.wantNoDelivery()
}
