package stream

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// A chunk ends at these limits, and at every gap, because it carries only its first offset. A larger
// message travels alone.
const (
	maxChunkBytes    = 128 << 10
	maxChunkMessages = 4096
	maxChunkMillis   = 1000 // between the arrivals of its messages

	pieceBytes = 256 << 10 // in which a large body is written
)

// Deliver implements replica.Sink.
func (s *subscription) Deliver(messages []fsm.ScannedMessage, last uint64) (handled, sent int) {
	n := s.connection
	for handled < len(messages) {
		first := &messages[handled]
		if !s.matches(first) {
			handled++
			continue
		}
		if s.credit.Load() <= 0 {
			break
		}
		s.credit.Add(-1)
		c := frame.Chunk{Subscription: s.id, Version: uint16(n.deliverVersion.Load()), Last: streamarg.Offset(last),
			First: streamarg.Offset(first.Sequence), Time: first.Arrived, Messages: 1}
		if len(first.Body) > connio.LargeBody {
			n.Out.AppendLarge(largeChunk(&c, first))
		} else {
			n.Out.Append(func(b []byte) []byte { return s.appendChunk(b, &c, messages[handled:]) })
		}
		handled, sent = handled+c.Messages, sent+c.Messages
	}
	return handled, sent
}

func (s *subscription) matches(m *fsm.ScannedMessage) bool {
	return len(s.filter.Values) == 0 || s.filter.Matches(m.Properties)
}

// appendChunk appends a frame with the first of the messages and those that may follow it, and counts them
// in c.
func (s *subscription) appendChunk(b []byte, c *frame.Chunk, messages []fsm.ScannedMessage) []byte {
	start, head := len(b), len(b)+c.HeadBytes()
	limit := min(head+maxChunkBytes, start+s.connection.frameMax)
	b = appendMessage(append(b, make([]byte, c.HeadBytes())...), &messages[0])
	for ; c.Messages < min(len(messages), maxChunkMessages); c.Messages++ {
		m := &messages[c.Messages]
		if m.Sequence != messages[c.Messages-1].Sequence+1 || m.Arrived-c.Time >= maxChunkMillis || len(b)+len(m.Body) > limit || !s.matches(m) {
			break
		}
		extended := appendMessage(b, m)
		if len(extended) > limit {
			break
		}
		b = extended
	}
	c.PutHead(b[start:head], b[head:])
	return b
}

func appendMessage(b []byte, m *fsm.ScannedMessage) []byte {
	b, footer := appendMessageHead(b, m)
	return append(append(b, m.Body...), footer...)
}

// appendMessageHead appends a message's size and what precedes its body. The footer follows the body.
func appendMessageHead(b []byte, m *fsm.ScannedMessage) (head, footer []byte) {
	if _, opaque := fsm.OpaqueFilter(m.Properties); opaque {
		return binary.BigEndian.AppendUint32(b, uint32(len(m.Body))), nil
	}
	start := len(b)
	b, footer = convert.Load(append(b, 0, 0, 0, 0),
		&fsm.Message{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: fsm.StripBCC(m.Properties), Body: m.Body}, false)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4+len(m.Body)+len(footer)))
	return b, footer
}

// largeChunk returns the frame of one message without copying its body.
func largeChunk(c *frame.Chunk, m *fsm.ScannedMessage) connio.Large {
	head, footer := appendMessageHead(make([]byte, c.HeadBytes()), m)
	c.PutHead(head[:c.HeadBytes()], head[c.HeadBytes():], m.Body, footer)
	return connio.Large{Head: head, Body: [][]byte{m.Body}, Tail: slices.Clone(footer), PieceBytes: pieceBytes,
		AppendPiece: func(b, piece []byte, _ int) []byte { return append(b, piece...) }}
}
