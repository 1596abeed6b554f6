package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
)

// StreamCopy describes messages that come from another stream. All offsets are that stream's.
type StreamCopy struct {
	Cursor  string   // the cursor of the target that records the copy's progress
	From    uint64   // the offset that Cursor must have; 0 if it does not exist
	Offsets []uint64 // of the messages, ascending
	Origins []uint64 // see fsm.CopyToStream; ignored below fsm.LevelCopyOrigins
}

// CopyToStream is Enqueue for messages from another stream, which keep their offsets if those are
// unused. It fails with ResourceLocked unless the cursor is at c.From: see fsm.CopyToStream.
func (s *Session) CopyToStream(ctx context.Context, stream string, messages []Publication, c StreamCopy) (int, error) {
	if err := s.permit.Queue(auth.Read, stream); err != nil { // for the cursor
		return 0, err
	}
	sequences := make([]uint64, len(c.Offsets))
	for i, offset := range c.Offsets {
		sequences[i] = streamarg.Sequence(offset)
	}
	if s.machine.FeatureLevel() < fsm.LevelCopyOrigins {
		c.Origins = nil
	}
	return s.enqueue(ctx, stream, messages, func(e *fsm.Enqueue) fsm.Command {
		return &fsm.CopyToStream{Enqueue: *e, Sequences: sequences, Cursor: c.Cursor, From: streamarg.Sequence(c.From),
			Origins: c.Origins}
	})
}

// StreamEnd returns the offset of a stream's next message, as this node has applied it, and the
// stream's queue number. The number is 0 if there is no stream of that name.
func (s *Session) StreamEnd(name string) (offset, number uint64) {
	q, _ := s.machine.Queue(s.Vhost.Number, name)
	info, ok := s.machine.Stream(q.Number)
	if !ok {
		return 0, 0
	}
	return streamarg.Offset(info.Next), q.Number
}
