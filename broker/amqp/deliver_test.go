package amqp

import (
	"testing"

	"github.com/warrenmq/warren/broker"
)

// When the broker reports an ack timeout, the channel must fail before the Cancelled callback
// returns, because the client may close the channel and reuse its number immediately afterwards.
func TestAckTimeoutFailsChannelSynchronously(t *testing.T) {
	b := broker.New(broker.Config{})
	n := newConnection(&Server{broker: b}, directBackend{b}, nil)
	c := &channel{number: 1, connection: n, requests: broker.NewRequests(&n.work, n.waiting, func() {}), stopPublishing: func() {}}
	n.channels[1] = c
	busy := make(chan struct{})
	c.requests.Do(0, func() { <-busy })
	n.Cancelled(broker.Cancellation{Channel: 1, Cause: broker.AckTimeout})
	if !c.is(stateFailing) {
		t.Error("the channel is still open")
	}
	c.enter(stateClosing) // makes the queued close a no-op
	close(busy)
	n.work.Wait()
}
