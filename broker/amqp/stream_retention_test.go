package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// storedSize is the documented size of a message of streamTest.fill with a two-digit offset: its
// body, its empty properties, its routing key and the overhead.
const storedSize = 2 + 2 + 1 + 58

func (s *streamTest) expectMissed(want uint64) {
	s.t.Helper()
	if got := s.leader.Stats().StreamMissed; got != want {
		s.t.Errorf("got %d missed messages, want %d", got, want)
	}
}

func TestStreamSizeLimitIsExact(t *testing.T) {
	withStream(t, amqp091.Map{"x-max-length-bytes": int32(5 * storedSize)}, func(t *testing.T, s *streamTest) {
		s.fill(20)
		for _, position := range []any{"first", int32(3), "1h"} {
			expectOnly(s.reader(5, startingAt(position)), offsetRange(15, 20)...)
		}
		s.expectMissed(0) // a clamped start is no gap

		limit := func(bytes int32) {
			_, err := s.admin.PutPolicy(t.Context(), fsm.PutPolicy{Name: "p", Pattern: "^s$", ApplyTo: "streams",
				Definition: table(t, amqp091.Map{"max-length-bytes": bytes})})
			noError(t, err)
		}
		limit(5*storedSize - 1)
		s.ExpectDepth("s", 4)
		limit(0) // the newest message always stays
		s.ExpectDepth("s", 1)
		expectOnly(s.reader(5, startingAt("first")), 19)
	})
}

func TestStreamAgeLimitIsExact(t *testing.T) {
	withStream(t, amqp091.Map{"x-max-age": "10s"}, func(t *testing.T, s *streamTest) {
		s.fill(2)
		advance(5 * time.Second)
		s.fill(2)
		advance(4 * time.Second)
		expectOnly(s.reader(4, startingAt("first")), 0, 1, 2, 3)
		advance(2 * time.Second)
		expectOnly(s.reader(2, startingAt("first")), 2, 3)
		advance(5 * time.Second)
		first, last := s.reader(4, startingAt("first")), s.reader(4, startingAt("last"))
		s.fill(1) // the offsets of an empty stream continue
		expectOnly(first, 4)
		expectOnly(last, 4)
		s.expectMissed(0)
	})
}

func TestOvertakenReaderContinuesAndCountsTheGap(t *testing.T) {
	withStream(t, amqp091.Map{"x-max-length-bytes": int32(5 * storedSize)}, func(t *testing.T, s *streamTest) {
		readStream(s.Channel, 2, nil)
		s.fill(2)
		tags := expectOnly(s.Channel, 0, 1)
		s.fill(28)
		s.Ack(tags[1], true) // removed messages can still be acknowledged
		s.Ack(expectOnly(s.Channel, 25, 26)[1], true)
		expectOnly(s.Channel, 27, 28)
		s.expectMissed(23)
	})
}

func TestCursorDoesNotHoldBackRetention(t *testing.T) {
	withStream(t, amqp091.Map{"x-max-length-bytes": int32(5 * storedSize)}, func(t *testing.T, s *streamTest) {
		s.fill(3)
		readStream(s.Channel, 3, withCursor("c"))
		s.Ack(expectOnly(s.Channel, 0, 1, 2)[1], true)
		s.Leave()
		s.fill(27)
		if c := s.expectCursor("c", 2); c.Lag != 5 || c.Missed != 23 {
			t.Errorf("got %+v, want a lag of 5 and 23 missed messages", c)
		}

		ch := s.reader(2, withCursor("c"))
		ch.Ack(expectOnly(ch, 25, 26)[0], false)
		if c := s.expectCursor("c", 26); c.Lag != 4 || c.Missed != 0 {
			t.Errorf("got %+v, want a lag of 4 and no missed message", c)
		}
		s.expectMissed(23)
	})
}

func TestRequeuedMessageThatRetentionRemovedIsMissed(t *testing.T) {
	withStream(t, amqp091.Map{"x-max-length-bytes": int32(5 * storedSize)}, func(t *testing.T, s *streamTest) {
		readStream(s.Channel, 1, withCursor("c"))
		s.fill(1)
		tag := expectOnly(s.Channel, 0)[0]
		s.fill(19)
		s.Nack(tag, false, true)
		s.Ack(expectOnly(s.Channel, 15)[0], false)
		s.expectCursor("c", 16)
		s.expectMissed(15)
	})
}
