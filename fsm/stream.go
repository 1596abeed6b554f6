package fsm

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// A stream is a queue whose messages stay when they are acknowledged. Only retention removes them,
// oldest first. Clients see a message's sequence minus one as its offset.

// streamState is what a stream has in addition to a queue.
type streamState struct {
	cursors map[string]cursor // by name

	appended uint64 // scratch: messages that the current entry added
}

// initStream makes a queue that is being inserted a stream.
func (s *state) initStream(q *queue) {
	q.stream = &streamState{cursors: map[string]cursor{}}
	q.messages.MarkStream()
	q.messages.PostponeTTL(q.hold.End())
	s.streams[q.number] = q
}

// forgetStream drops the cursors, publishers and offsets of a deleted stream.
func (s *state) forgetStream(q *queue) {
	for _, c := range q.stream.cursors {
		s.sum -= c.digest(q.number)
		s.charge(q.vhost, c.size(), -1)
	}
	s.charge(q.vhost, s.streamNames.DeleteStream(q.number), -1)
	s.keepStreamEnd(q)
	delete(s.streams, q.number)
}

// keptSegment returns the argument of msgstore.Queue.KeepSegment for a stream.
func (s *state) keptSegment(q *queue) uint64 {
	if !s.hasRabbitMQDefaults() || s.featureLevel < feature.StreamSegments {
		return 0
	}
	return uint64(q.rules.SegmentBytes)
}

// resolveStreamRules follows a change of what keptSegment depends on.
func (s *state) resolveStreamRules() {
	for _, q := range sortedQueues(s.streams) {
		s.setRules(q)
	}
}

// notForStreams refuses a command that would remove messages from a stream.
func notForStreams(q *queue) Result {
	return refuse(PreconditionFailed, "queue '%s' in vhost '%s' is a stream, from which only retention removes messages",
		q.name, q.vhost.name)
}

// minTrimmed is how many messages an entry may remove from each stream that it modified, in addition
// to twice the number that it appended. Trim commands remove the rest.
const minTrimmed = 256

// retain enforces a stream's size limit at the end of an entry.
func (s *state) retain(q *queue) {
	s.trimStream(q, 2*q.stream.appended+minTrimmed)
	q.stream.appended = 0
}

// trimStream removes up to limit messages from a stream that exceeds its size limit, and returns
// their number.
func (s *state) trimStream(q *queue, limit uint64) (removed uint64) {
	if q.rules.RetainBytes >= 0 {
		removed = s.removeOldest(q, limit, removal.Retention)
		s.trimmed += removed
	}
	s.noteStreamSize(q)
	return removed
}

// retention holds what decides which messages a stream keeps. The fields are unsigned, so that -1 for
// no limit is the highest value.
type retention struct{ ms, bytes, segment uint64 }

func (q *queue) retention() retention {
	return retention{uint64(q.rules.TTL), uint64(q.rules.RetainBytes), q.messages.Segment()}
}

func (r retention) isShorterThan(before retention) bool {
	return r.ms < before.ms || r.bytes < before.bytes || r.segment < before.segment
}

// trashBeyondRetention moves the messages that a shortened retention no longer covers to the trash.
func (s *state) trashBeyondRetention(q *queue) {
	if _, kept := s.trashOrigin(q, removal.OverLimit); kept {
		first := q.messages.FirstRetained(q.rules.RetainBytes, s.clock)
		s.trimmed += s.removeExcept(q, []Run{{From: first, To: math.MaxInt64}}, removal.OverLimit)
		s.touch(q)
	}
}

// noteStreamSize lists a stream in s.overfull while it exceeds its size limit.
func (s *state) noteStreamSize(q *queue) {
	if q.exceedsRetention() {
		s.overfull[q.number], s.entry.overfull = q, true
	} else {
		delete(s.overfull, q.number)
	}
}

// firstRetained returns the sequence of the first message, or the next one if there is none.
func (q *queue) firstRetained() uint64 {
	if first, ok := q.messages.First(); ok {
		return first
	}
	return q.messages.NextSequence()
}

// Stream reports whether the queue was declared with x-queue-type stream.
func (q *QueueInfo) Stream() bool {
	f := q.argument("x-queue-type")
	return f != nil && string(f.Value) == "stream"
}

// StreamInfo describes the messages that a stream retains.
type StreamInfo struct {
	First, Next         uint64 // sequences of the first and the next message; equal if there is none
	Messages            uint64
	FirstTime, LastTime int64  // arrival of the oldest and the newest message in Unix ms; 0 if empty
	StoredBytes         uint64 // size of the messages on disk, which MaxBytes limits
	MaxAge              int64  // in ms; -1 for no limit
	MaxBytes            int64  // -1 for no limit
	Cursors             int
}

// Stream describes a stream in constant time. ok is false if there is no such stream.
func (m *Machine) Stream(number uint64) (info StreamInfo, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).streams[number]
	if q == nil {
		return info, false
	}
	first := q.firstRetained()
	return StreamInfo{First: first, Next: q.messages.NextSequence(), Messages: q.messages.Len(),
		FirstTime: q.messages.ArrivalOf(first), LastTime: q.messages.LastArrival(),
		StoredBytes: q.messages.StoredBytes(), MaxAge: q.rules.TTL, MaxBytes: q.rules.RetainBytes,
		Cursors: len(q.stream.cursors)}, true
}

// SeekStream returns the sequence of a stream's first message that arrived at or after a time in
// Unix ms, or of its next message if there is none. It reads no file. It returns 0 if there is no
// such stream.
func (m *Machine) SeekStream(number uint64, at int64) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).streams[number]; q != nil {
		return q.messages.SeekTime(at)
	}
	return 0
}

// StreamEnd returns the sequence of a stream's next message, or 0 if there is no such stream, and
// the number of messages that were published to any exchange so far.
func (m *Machine) StreamEnd(number uint64) (next, published uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).streams[number]; q != nil {
		next = q.messages.NextSequence()
	}
	return next, stateOf(m).counters.published
}

// StreamRead is the result of ReadStream.
type StreamRead struct {
	Messages []Message
	First    uint64 // see StreamInfo; 0 if the stream does not exist
	Behind   uint64 // sequences after Messages that the stream has assigned
	// Oversized is the body size of the next message if that alone exceeds the limit of the read.
	// Messages is then empty.
	Oversized int
}

// minPropertyBytes is the least that a read of a stream may spend on properties and record headers.
const minPropertyBytes = 64 << 10

// ReadStream is like Read into an empty slice, but never reads more than the given bytes of bodies.
// It also stops at about as many bytes of properties.
func (m *Machine) ReadStream(number, from uint64, count, bytes int, into []Message) (r StreamRead, err error) {
	list := func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead) {
		count := q.messages.CountFitting(from, count, max(bytes, minPropertyBytes))
		out, next, loads := q.messages.List(from, count, max(bytes, 1), into)
		r.First, r.Behind, r.Oversized = q.firstRetained(), q.messages.NextSequence()-min(next, q.messages.NextSequence()), 0
		if len(out) == 1 {
			if size := q.messages.BodySize(out[0].Sequence); size > bytes {
				out[0], r.Oversized = Message{}, size
				return into, from, nil
			}
		}
		return out, next, loads
	}
	r.Messages, _, err = readMessages(m, number, from, into[:0], list)
	return r, err
}

// exceedsRetention reports whether a stream's size limit requires removing a message.
func (q *queue) exceedsRetention() bool {
	return q.rules.RetainBytes >= 0 && q.messages.Exceeds(uint64(q.rules.RetainBytes))
}
