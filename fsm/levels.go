package fsm

import (
	"cmp"
	"slices"
)

// A priority queue groups its messages into levels, each identified by a code. The default level,
// which holds messages without a priority, has code 0. Every other level stores its code in the
// slot state and keeps a set of its live messages; the default level is whatever remains. A queue
// whose messages set no priority therefore has no overhead.

// priorities is a queue's priority configuration: its highest level (0 if priorities are off) and
// the level of messages without a priority.
type priorities struct{ highest, defaultLevel uint8 }

// quorumPriorities is the priority configuration of a queue declared as a quorum queue.
var quorumPriorities = priorities{highest: 31, defaultLevel: 4}

// code returns the level code for a message priority. The default level has code 0.
func (p priorities) code(priority uint8) uint8 {
	switch level := min(priority, p.highest); {
	case level == p.defaultLevel:
		return 0
	case p.defaultLevel > 0:
		return level + 1
	default:
		return level
	}
}

// level returns the priority level that a code stands for. It is the inverse of code.
func (p priorities) level(code uint8) uint8 {
	switch {
	case code == 0:
		return p.defaultLevel
	case p.defaultLevel > 0:
		return code - 1
	}
	return code
}

func levelCode(state uint32) uint8 { return uint8(state >> slotPriority) }

// level is the ordered set of live messages with one level code. It is derived from the messages
// and is not replicated.
type level struct {
	code  uint8
	count uint64
	pages []levelPage // ascending by chunk; no page is empty
}

type levelPage struct {
	chunk uint64 // chunk index
	set   slotSet
}

func (l *level) find(chunk uint64) (at int, found bool) {
	switch n := len(l.pages); {
	case n == 0 || l.pages[n-1].chunk < chunk:
		return n, false
	case l.pages[n-1].chunk == chunk:
		return n - 1, true
	case l.pages[0].chunk == chunk:
		return 0, true
	}
	return slices.BinarySearchFunc(l.pages, chunk, func(p levelPage, chunk uint64) int { return cmp.Compare(p.chunk, chunk) })
}

func (l *level) add(chunk uint64, position int) {
	at, found := l.find(chunk)
	if !found {
		l.pages = slices.Insert(l.pages, at, levelPage{chunk: chunk})
	}
	l.pages[at].set.add(position)
	l.count++
}

func (l *level) remove(chunk uint64, position int) {
	at, found := l.find(chunk)
	if !found {
		return
	}
	l.pages[at].set.remove(position)
	l.count--
	switch {
	case l.pages[at].set != (slotSet{}):
	case at == 0:
		l.pages = l.pages[1:]
	default:
		l.pages = slices.Delete(l.pages, at, at+1)
	}
}

// next returns the level's first sequence that is at least from.
func (l *level) next(from uint64) (uint64, bool) {
	from = max(from, 1)
	at, found := l.find((from - 1) / chunkSlots)
	position := 0
	if found {
		position = int((from - 1) % chunkSlots)
	}
	for ; at < len(l.pages); at++ {
		if i := l.pages[at].set.from(position); i >= 0 {
			return l.pages[at].chunk*chunkSlots + 1 + uint64(i), true
		}
		position = 0
	}
	return 0, false
}

// last returns the level's last sequence. The level must not be empty.
func (l *level) last() uint64 {
	p := &l.pages[len(l.pages)-1]
	return p.chunk*chunkSlots + 1 + uint64(p.set.last())
}

// findLevel returns the level with the given code, or nil if it has no messages.
func (m *Queue) findLevel(code uint8) *level {
	for _, l := range m.levels {
		if l.code == code {
			return l
		}
	}
	return nil
}

// addToLevel adds a message of the writable chunk c to the level encoded in state.
func (m *Queue) addToLevel(c *chunk, position int, state uint32) {
	code := levelCode(state)
	if code == 0 {
		return
	}
	l := m.findLevel(code)
	if l == nil {
		l = &level{code: code}
		at, _ := slices.BinarySearchFunc(m.levels, code, func(l *level, code uint8) int { return cmp.Compare(l.code, code) })
		m.levels = slices.Insert(m.levels, at, l)
	}
	l.add(c.index, position)
	c.leveled.add(position)
}

// removeFromLevels removes the given positions of c from their levels. It does not modify c.
func (m *Queue) removeFromLevels(c *chunk, slots []slot, which slotSet) {
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		l := m.findLevel(levelCode(slots[i].state))
		l.remove(c.index, i)
		if l.count == 0 {
			m.levels = slices.DeleteFunc(m.levels, func(x *level) bool { return x == l })
		}
	}
}

// NextInLevel returns the first live sequence in a level that is at least from.
func (m *Queue) NextInLevel(code uint8, from uint64) (uint64, bool) {
	if code != 0 {
		if l := m.findLevel(code); l != nil {
			return l.next(from)
		}
		return 0, false
	}
	if len(m.levels) == 0 {
		return m.Next(from)
	}
	if from = max(from, 1); from > m.last {
		return 0, false
	}
	where, exact := m.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(m.chunks); where++ {
		c := m.chunks[where]
		defaultLevel := c.live.without(c.leveled)
		if i := defaultLevel.from(position); i >= 0 {
			return c.first() + uint64(i), true
		}
		position = 0
	}
	return 0, false
}

// LevelCodes appends the codes of the levels that have live messages, highest priority first.
// defaultLevel is the priority of code 0, which determines where that code is placed.
func (m *Queue) LevelCodes(defaultLevel uint8, into []uint8) []uint8 {
	others := uint64(0)
	for _, l := range m.levels {
		others += l.count
	}
	rest := m.count > others
	for _, l := range slices.Backward(m.levels) {
		if rest && l.code <= defaultLevel { // if defaultLevel > 0, a code is its level plus one
			into, rest = append(into, 0), false
		}
		into = append(into, l.code)
	}
	if rest {
		into = append(into, 0)
	}
	return into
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
	q := m.state.queues[number]
	if q == nil {
		return into
	}
	var codes [256]uint8
	for _, code := range q.messages.LevelCodes(q.rules.priorities.defaultLevel, codes[:0]) {
		last := q.messages.last
		if code != 0 {
			last = q.messages.findLevel(code).last()
		}
		into = append(into, Level{Code: code, Last: last})
	}
	return into
}

// LevelOf returns the level code of a live message, or 0 if the message is not live.
func (m *Machine) LevelOf(number, sequence uint64) uint8 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := m.state.queues[number]; q != nil && len(q.messages.levels) > 0 {
		return levelCode(q.messages.state(sequence))
	}
	return 0
}

// ReadLevel is like Read, but returns only the messages of one priority level.
func (m *Machine) ReadLevel(number uint64, code uint8, from uint64, count, bytes int, into []Message) (out []Message, next uint64, err error) {
	return m.read(number, from, count, bytes, into, func(q *queue, from uint64) (uint64, bool) { return q.messages.NextInLevel(code, from) })
}
