package broker

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
)

// StreamState describes what a stream retains, and how far its cursors trail.
type StreamState struct {
	FirstOffset, NextOffset uint64        // equal if the stream is empty
	First, Last             time.Time     // arrival of the oldest and the newest message; zero if empty
	StoredBytes             uint64        // the size that MaxBytes limits
	MaxAge                  time.Duration // negative for no limit
	MaxBytes                int64         // negative for no limit
	Cursors                 int
	MaxCursorLag            uint64 // the largest CursorState.Lag
	// Missed counts, for each consumer since this node became the leader, the messages that retention
	// removed before the consumer had read them.
	Missed uint64
}

// Stream describes a queue that the same Inspection returned. ok is false unless it is a stream. The
// cost depends only on the number of its cursors.
func (i *Inspection) Stream(q *QueueRow) (s StreamState, ok bool) {
	info, ok := i.machine.Stream(q.Number)
	if !ok {
		return s, false
	}
	s = StreamState{FirstOffset: streamarg.Offset(info.First), NextOffset: streamarg.Offset(info.Next),
		StoredBytes: info.StoredBytes, MaxAge: time.Duration(info.MaxAge) * time.Millisecond,
		MaxBytes: info.MaxBytes, Cursors: info.Cursors}
	if info.Messages > 0 {
		s.First, s.Last = time.UnixMilli(i.machine.RealTime(info.FirstTime)), time.UnixMilli(i.machine.RealTime(info.LastTime))
	}
	if info.Cursors > 0 {
		for _, c := range i.machine.Cursors(q.Number) {
			s.MaxCursorLag = max(s.MaxCursorLag, c.Lag)
		}
	}
	if d := i.leadership.existingDispatcher(q.Number); d != nil {
		s.Missed = d.Missed()
	}
	return s, true
}

// Cursors lists the cursors of a stream that the same Inspection returned, sorted by name.
func (i *Inspection) Cursors(q *QueueRow) []CursorState { return i.leadership.cursors(q.Number) }

// StreamNames lists the stored offsets or the publishers of a stream that the same Inspection returned,
// sorted by name. Their times are by the wall clock.
func (i *Inspection) StreamNames(q *QueueRow, kind fsm.StreamNameKind) []fsm.StreamName {
	names := i.machine.StreamNames(q.Number, kind)
	for n := range names {
		names[n].Updated = i.machine.RealTime(names[n].Updated)
	}
	return names
}

// StreamProgress describes the position of a stream's consumer.
type StreamProgress struct {
	Offset uint64 // of the next message to deliver
	Lag    uint64 // retained messages from Offset on, including those that a filter will skip
	Missed uint64 // messages that retention removed before the consumer had read them
	Cursor string // empty for none
}

// streamProgress returns nil unless the consumer reads a stream. The caller must not hold the
// channel's lock, which follows the reader's.
func (c *consumer) streamProgress() *StreamProgress {
	r := c.StreamReader()
	if r == nil {
		return nil
	}
	next, missed := r.Progress()
	info, ok := c.channel.session.machine.Stream(c.Dispatcher.Queue().Number)
	if !ok || next == 0 { // the stream or the cursor is gone, so the consumer is being cancelled
		return nil
	}
	// A consumer without credit notices only later that retention has overtaken it.
	from := max(next, info.First)
	return &StreamProgress{Offset: streamarg.Offset(from), Lag: min(info.Next-min(from, info.Next), info.Messages),
		Missed: missed + from - next, Cursor: r.Cursor()}
}

// StreamOffset returns the offset of a message that was peeked in a stream.
func (m *PeekedMessage) StreamOffset() uint64 { return streamarg.Offset(m.Sequence) }
