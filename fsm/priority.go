package fsm

import "github.com/warrenmq/warren/fsm/internal/msgstore"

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
	q := m.state.queues[number]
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
	if q := m.state.queues[number]; q != nil {
		return q.messages.LevelOf(sequence)
	}
	return 0
}

// ReadLevel is like Read, but returns only the messages of one priority level.
func (m *Machine) ReadLevel(number uint64, code uint8, from uint64, count, bytes int, into []Message) (out []Message, next uint64, err error) {
	return m.read(number, from, into, func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead) {
		return q.messages.ListLevel(code, from, count, max(bytes, 1), into)
	})
}
