package amqp

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// An earlier request may fail the channel just as the last frame of a message is read. The message
// must then be subtracted exactly once from the connection's count of buffered body bytes, because
// that count decides which incomplete bodies stay in memory.
func TestFailingChannelReleasesMessageBytesOnce(t *testing.T) {
	withChannel(t, func(n *connection, c *channel) {
		n.reader = amqp091.NewReader(bytes.NewReader(amqp091.AppendContent(nil, 1, nil, make([]byte, 5000), amqp091.MinFrameMax)), amqp091.MinFrameMax)
		c.beginMessage(&amqp091.BasicPublish{})
		for i := range 3 { // a header and two body frames
			f, err := n.reader.Next()
			if err != nil {
				t.Fatal(err)
			}
			if i == 2 {
				c.Abort(refuse(amqp091.NotFound, "an earlier request failed"))
			}
			if err := c.readContent(f); err != nil {
				t.Fatal(err)
			}
		}
		if n.partialBytes != 0 {
			t.Errorf("got %d bytes of incomplete bodies, want 0", n.partialBytes)
		}
	})
}
