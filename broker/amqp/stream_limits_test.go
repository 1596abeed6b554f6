package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestCancelledConsumerDoesNotSkipForASuccessorWithAnotherFilter(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(4, "a", "b", "b", "b")
		readStream(s.Channel, 10, with(withCursor("c"), amqp091.Map{"x-stream-filter": "a"}))
		tag := expectOnly(s.Channel, 0)[0]
		s.Send(&amqp091.BasicCancel{ConsumerTag: "t"})
		s.Expect(amqp091.BasicCancelOkID)
		expectOnly(s.reader(2, withCursor("c")), 0, 1)
		s.Ack(tag, false)
		advance(time.Second)
		s.expectCursor("c", 0)
	})
}
