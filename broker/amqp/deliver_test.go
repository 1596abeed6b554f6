package amqp

import (
	"testing"

	"github.com/warrenmq/warren/broker"
)

// When the broker reports an ack timeout, the channel must fail before the Cancelled callback
// returns, because the client may close the channel and reuse its number immediately afterwards.
func TestAckTimeoutFailsChannelSynchronously(t *testing.T) {
	withChannel(t, func(n *connection, c *channel) {
		busy := make(chan struct{})
		defer close(busy)
		c.Do(0, func() error { <-busy; return nil })
		n.Cancelled(broker.Cancellation{Channel: 1, Cause: broker.AckTimeout})
		if c.IsOpen() {
			t.Error("the channel is still open")
		}
	})
}
