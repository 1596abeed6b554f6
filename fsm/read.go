package fsm

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/store"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// readAttempts limits how often a read is retried after compaction removed the message's file.
const readAttempts = 5

// Read appends live messages of a queue to into, in order, starting at sequence from, and returns
// the sequence at which to continue. It stops at count messages or the given bytes of bodies, but
// returns at least one message if there is one. A missing queue yields no messages. Corrupt
// messages yield a *CorruptError that names the file and offset; the other results are then valid,
// and leave those messages out. The BCC header is removed from the properties.
func (m *Machine) Read(number, from uint64, count, bytes int, into []Message) (out []Message, next uint64, err error) {
	return readMessages(m, number, from, into, func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead) {
		return q.messages.List(from, count, max(bytes, 1), into)
	})
}

// listFunc appends messages of q to into, in the manner of msgstore.Queue.List.
type listFunc func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead)

// readMessages implements Read and ReadLevel.
func readMessages(m *Machine, number, from uint64, into []Message, list listFunc) (out []Message, next uint64, err error) {
	listed, next, forMQTT, otherLast := into, from, false, uint64(0)
	err = listAndLoad(m, number, &listed, func(q *queue) (loads []msgstore.PendingRead) {
		listed, next, loads = list(q, into)
		forMQTT, otherLast = strings.HasPrefix(q.name, mqtt.QueuePrefix), stateOf(m).lastInOtherQueue(q)
		q.flagRedelivered(listed[len(into):])
		return loads
	})
	if err != nil && !isPartial(err) {
		return into, from, err
	}
	for i := len(into); i < len(listed); i++ {
		m := &listed[i]
		stripped := StripBCC(m.Properties)
		if forMQTT && len(stripped) != len(m.Properties) {
			m.WithBCC = new(m.Properties)
		}
		m.Properties, m.OtherLast = stripped, otherLast
	}
	return listed, next, err
}

// listAndLoad calls list with the read lock held to fill out, then releases the lock and loads the
// message contents that are only on disk. It retries if compaction removed a file in between. If
// the queue does not exist, or is deleted before a retry, out keeps its original length.
// It merges the messages' annotations into their headers.
func listAndLoad(m *Machine, number uint64, out *[]Message, list func(*queue) []msgstore.PendingRead) error {
	original := len(*out)
	return loadListed(m, out, func(s *state) (uint64, []msgstore.PendingRead, [][]byte) {
		q := s.anyQueue(number)
		if q == nil {
			*out = (*out)[:original]
			return number, nil, nil
		}
		loads := list(q)
		s.splitCounts(q, (*out)[original:])
		return number, loads, s.annotationsOf(q, (*out)[original:])
	})
}

// loadListed implements listAndLoad. list returns the queue in whose files the messages are, what must be
// read from them, and the messages' annotations.
func loadListed(m *Machine, out *[]Message, list func(*state) (uint64, []msgstore.PendingRead, [][]byte)) (err error) {
	original, missing := len(*out), ""
	for range readAttempts {
		m.mu.RLock()
		number, loads, annotations := list(stateOf(m))
		files := m.files
		m.mu.RUnlock()
		if err = nil; len(loads) > 0 {
			err = files.Load(number, *out, loads)
		}
		if err == nil {
			mergeAnnotations((*out)[original:], annotations)
			return nil
		}
		if corrupt, ok := errors.AsType[*CorruptError](err); ok {
			*out = (*out)[:original+keepIntact((*out)[original:], annotations, corrupt)]
			return err
		}
		if !errors.Is(err, store.ErrGone) {
			break
		}
		if gone, ok := errors.AsType[*fs.PathError](err); ok {
			if gone.Path == missing { // compaction updates the index before it removes a file
				files.ReportMissing(missing)
			}
			missing = gone.Path
		}
	}
	return err
}

// Get reads one message. ok is false if the queue does not exist, or if the message is gone or
// awaits dead-lettering.
func (m *Machine) Get(queue, sequence uint64) (msg Message, ok bool, err error) {
	out, next, err := m.Read(queue, sequence, 1, 1, nil)
	if next > sequence+1 { // the read found a later message
		return Message{}, false, nil
	}
	if err != nil || len(out) == 0 || out[0].Sequence != sequence {
		return Message{}, false, err
	}
	return out[0], true, nil
}

// NextSize returns the body size of the first message that ReadLevel would return, or 0 if there is
// none.
//
//go:noinline
func (m *Machine) NextSize(number uint64, code uint8, from uint64) int {
	return bodySizeOf(m, number, func(q *queue) (uint64, bool) { return q.messages.NextInLevel(code, from) })
}

// NextKeptSize returns the body size of the first message that ReadKept would return, or 0 if there
// is none.
//
//go:noinline
func (m *Machine) NextKeptSize(number, from uint64) int {
	if number >= firstTrashPart {
		return m.nextTrashedSize(number, from)
	}
	return bodySizeOf(m, number, func(q *queue) (uint64, bool) { return q.messages.NextStored(from) })
}

// NextDyingSize returns the body size of the first message that ReadDying would return, or 0 if
// there is none.
//
//go:noinline
func (m *Machine) NextDyingSize(number, from uint64, without DyingSet) int {
	return bodySizeOf(m, number, func(q *queue) (uint64, bool) { return q.messages.NextDying(from, without.set) })
}

// bodySizeOf returns the body size of the message that find selects in a queue, or 0 if there is none.
func bodySizeOf(m *Machine, number uint64, find func(*queue) (uint64, bool)) int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).anyQueue(number)
	if q == nil {
		return 0
	}
	sequence, ok := find(q)
	if !ok {
		return 0
	}
	return q.messages.BodySize(sequence)
}

// Kept is any message stored in a queue, including one that awaits dead-lettering.
type Kept struct {
	Message       // Properties include BCC
	Dying    bool // awaits dead-lettering; Reason is the cause
	Reason   Reason
	Claimed  bool  // claimed for delivery; see Claim
	Deferred bool  // has a retry delay; see Message.NotBefore
	Priority uint8 // effective priority level in the queue
}

// ReadKept returns the live and dying messages of a queue with sequences between from and to
// inclusive, in order. It stops at count messages or the given bytes of bodies, but returns at
// least one message if there is one. next is the sequence at which to continue, or 0 at the end. A
// missing queue yields no messages. Errors are the same as for Read.
func (m *Machine) ReadKept(number, from, to uint64, count, bytes int) (out []Kept, next uint64, err error) {
	if number >= firstTrashPart {
		return m.readTrashed(number, from, to, count, bytes)
	}
	var messages []Message
	var statuses []msgstore.Status
	var sequences []uint64 // of statuses
	var levels arguments.Priorities
	err = listAndLoad(m, number, &messages, func(q *queue) (loads []msgstore.PendingRead) {
		levels = q.rules.Priorities
		messages, statuses, next, loads = q.messages.ListStored(from, to, count, max(bytes, 1))
		q.flagRedelivered(messages)
		sequences = sequences[:0]
		for i := range messages {
			sequences = append(sequences, messages[i].Sequence)
		}
		return loads
	})
	if err != nil && !isPartial(err) {
		return nil, from, err
	}
	out = make([]Kept, len(messages))
	for i, msg := range messages {
		at, _ := slices.BinarySearch(sequences, msg.Sequence)
		status := statuses[at]
		out[i] = Kept{Message: Message(msg), Dying: status.Dying, Reason: Reason(status.Reason), Claimed: status.Claimed,
			Deferred: status.Deferred, Priority: levels.Level(status.LevelCode)}
	}
	return out, next, err
}

// SkipKept skips up to n messages of a queue, including those awaiting dead-lettering, starting at
// sequence from and without reading them. It returns the sequence at which to continue and the
// number skipped.
func (m *Machine) SkipKept(number, from, n uint64) (next, skipped uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[number]; q != nil {
		return q.messages.SkipStored(from, n)
	}
	if _, p := stateOf(m).trashPart(number); p != nil {
		return p.Messages.Skip(from, n)
	}
	return from, 0
}

// Span finds messages to read without reading them. first is the first live message of a priority
// level, at or after from, for which skip is false. If there is none, first is above every message
// of the queue. n counts the level's messages from first up to the next skipped one, and is at most
// limit. skip must not call the Machine.
func (m *Machine) Span(number uint64, code uint8, from uint64, limit int, skip func(uint64) bool) (first uint64, n int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[number]
	if q == nil {
		return from, 0
	}
	first, ok := q.messages.NextInLevel(code, from)
	for ok && skip(first) {
		first, ok = q.messages.NextInLevel(code, first+1)
	}
	if !ok {
		return max(from, q.messages.Last()+1), 0
	}
	for at := first; ok && n < limit && !skip(at); at, ok = q.messages.NextInLevel(code, at+1) {
		n++
	}
	return first, n
}

// HasMessageFrom reports whether a queue has a live message at or after a sequence.
func (m *Machine) HasMessageFrom(queue, sequence uint64) (found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		_, found = q.messages.Next(sequence)
	}
	return found
}

// Level describes one priority level of a queue. See Machine.Levels.
type Level struct {
	Code uint8  // identifies the level in ReadLevel
	Last uint64 // upper bound on the sequences in the level
}

// Levels appends the priority levels of a queue that have live messages, highest first. It appends
// nothing if the queue does not exist.
func (m *Machine) Levels(number uint64, into []Level) []Level {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[number]
	if q == nil {
		return into
	}
	var codes [256]uint8
	for _, code := range q.messages.LevelCodes(q.rules.DefaultLevel, codes[:0]) {
		into = append(into, Level{Code: code, Last: q.messages.LastInLevel(code)})
	}
	return into
}

// LevelOf returns the Level.Code of a message's priority level, or 0 if the message is gone or
// awaits dead-lettering.
func (m *Machine) LevelOf(number, sequence uint64) uint8 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[number]; q != nil {
		return q.messages.LevelOf(sequence)
	}
	return 0
}

// ReadLevel is like Read, but returns only the messages of one priority level.
func (m *Machine) ReadLevel(number uint64, code uint8, from uint64, count, bytes int, into []Message) (out []Message, next uint64, err error) {
	return readMessages(m, number, from, into, func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead) {
		return q.messages.ListLevel(code, from, count, max(bytes, 1), into)
	})
}
