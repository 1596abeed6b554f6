package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/streamname"
	"github.com/warrenmq/warren/fsm/store"
)

// AppendStreamEntry appends the start of an entry to AppendToStream.Entries. The caller then appends
// each of its messages, after the size as a big-endian uint32. filter is nil for none, and needs
// LevelStreamEntries if it is empty.
func AppendStreamEntry(b []byte, id uint64, messages int, filter []byte) []byte {
	return command.AppendStreamEntry(b, id, messages, filter)
}

// OpaqueFilter reports whether the properties are those of a message from AppendToStream, whose body is
// whatever its publisher has sent. It also returns the filter value, which is nil if there is none.
func OpaqueFilter(properties []byte) (filter []byte, opaque bool) {
	return command.OpaqueFilter(properties)
}

// lastID decides which of a publisher's entries are duplicates.
type lastID struct {
	named, known bool
	value        uint64
	duplicate    bool // of the current entry
}

func (s *state) lastIDOf(c *AppendToStream) lastID {
	if r := s.streamNames.Get(c.Queue, PublisherName, c.Publisher); r != nil {
		return lastID{named: true, known: true, value: r.Value}
	}
	return lastID{named: c.Publisher != ""}
}

// admits reports whether the current message is stored. It must be called for each message in turn.
func (l *lastID) admits(m *command.StreamMessages) bool {
	if l.named && m.First {
		l.duplicate = l.known && m.ID <= l.value
		l.known, l.value = true, max(l.value, m.ID)
	}
	return !l.duplicate
}

// checkAppend returns the stream of a command, or a refusal.
func (s *state) checkAppend(c *AppendToStream) (*queue, Result) {
	q, last := s.streams[c.Queue], s.lastIDOf(c)
	if q == nil {
		return nil, noStream(c.Queue)
	}
	if last.named && c.Continues && (!last.known || last.value < c.Previous) {
		return q, refuse(PreconditionFailed, "an earlier message of publisher '%s' was not stored", c.Publisher)
	}
	if last.named && !last.known {
		if r := s.checkStreamName(q, PublisherName, c.Publisher); r.Code != OK {
			return q, r
		}
	}
	var size msgstore.Sizes
	maxBody := MaxStreamBody
	if s.featureLevel < feature.StreamEntries {
		maxBody = MaxInlineBody
	}
	m, count := command.NewStreamMessages(c.Entries), uint64(0)
	for ; m.Next(); count++ {
		if len(m.Body) > maxBody || len(m.Properties) > maxPropertyBytes {
			return q, refuse(ContentTooLarge, "a message or its filter value is longer than %d bytes", maxBody)
		}
		if last.admits(&m) {
			size.Count++
			size.Bodies += uint64(len(m.Body))
			size.Stored += uint64(store.FrameSize(len(m.Properties)+len(m.Body), false, true))
		}
	}
	if m.Invalid() || count != uint64(c.Messages) {
		return q, refuse(PreconditionFailed, "the entries are malformed")
	}
	r := q.vhost.refuseBeyondLimits(size)
	if r.Code != OK {
		s.counters.refusedMaxBytes += size.Count
	}
	return q, r
}

func (s *state) applyAppendToStream(c *AppendToStream) Result {
	q, r := s.checkAppend(c)
	if r.Code != OK {
		for m := command.NewStreamMessages(c.Entries); q != nil && s.steps.watchesAll(q.vhost) && m.Next(); {
			s.beginAppendStep(q, &m)
			s.steps.end(r)
		}
		return r
	}
	last, now, watched := s.lastIDOf(c), max(s.clock, 1), s.steps.watchesAll(q.vhost)
	for m := command.NewStreamMessages(c.Entries); m.Next(); {
		if watched {
			s.beginAppendStep(q, &m)
		}
		if !last.admits(&m) {
			s.counters.duplicates++
			s.steps.end(Result{Duplicate: true})
			continue
		}
		content := s.newContent(len(m.Body))
		*content = msgstore.Content{Properties: m.Properties, Body: m.Body, ID: s.messageID(s.entry.position)}
		s.entry.bodies.Complete(content)
		s.entry.position++
		q.messages.Enqueue(0, content, now, 0)
		s.enqueuedBytes += content.Size()
		r.Routed++
		if watched {
			s.steps.appended(MessageStored, "", q, content.ID)
			s.steps.end(Result{})
		}
	}
	if r.Routed == 0 {
		return Result{Duplicate: true}
	}
	if last.named {
		s.putStreamName(q, streamname.Row{Stream: q.number, Kind: PublisherName, Name: c.Publisher, Value: last.value, Updated: s.clock})
	}
	q.stream.appended += uint64(r.Routed)
	s.counters.published += uint64(r.Routed)
	s.counters.routed += uint64(r.Routed)
	s.touch(q)
	s.noteGrown(q)
	if !q.exceedsRetention() { // otherwise it has stopped growing
		r.Longest = Backlog{Queue: q.number, Bytes: q.messages.Bytes(), Stored: q.messages.StoredBytes()}
	}
	return r
}

func (s *state) beginAppendStep(q *queue, m *command.StreamMessages) {
	s.steps.beginAt(q, &Publish{RoutingKey: q.name, Properties: m.Properties}, m.Body)
}
