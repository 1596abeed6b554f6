package msgstore

import (
	"cmp"
	"slices"
)

// A priority queue groups its messages into levels, each identified by a code. The default level,
// which holds messages without a priority, has code 0. Every other level stores its code in the
// slot state and keeps a set of its live messages; the default level is whatever remains. A queue
// whose messages set no priority therefore has no overhead.

func levelCode(state uint32) uint8 { return uint8(state >> slotPriority) }

// level is the ordered set of a queue's live messages that have one priority. It is derived from
// the messages and is not replicated.
type level struct {
	code  uint8
	count uint64
	pages []levelPage // the messages, grouped by chunk in ascending order; no group is empty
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

// next returns the lowest sequence number in the priority level that is at least from.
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

// last returns the highest sequence number in the priority level, which must not be empty.
func (l *level) last() uint64 {
	p := &l.pages[len(l.pages)-1]
	return p.chunk*chunkSlots + 1 + uint64(p.set.last())
}

// findLevel returns the priority level with the given code, or nil if it has no messages.
func (q *Queue) findLevel(code uint8) *level {
	for _, l := range q.levels {
		if l.code == code {
			return l
		}
	}
	return nil
}

// addToLevel adds a message to the priority level encoded in its slot state. The message's chunk c
// must not be shared with a snapshot.
func (q *Queue) addToLevel(c *chunk, position int, state uint32) {
	code := levelCode(state)
	if code == 0 {
		return
	}
	l := q.findLevel(code)
	if l == nil {
		l = &level{code: code}
		at, _ := slices.BinarySearchFunc(q.levels, code, func(l *level, code uint8) int { return cmp.Compare(l.code, code) })
		q.levels = slices.Insert(q.levels, at, l)
	}
	l.add(c.index, position)
	c.leveled.add(position)
}

// removeFromLevels removes the messages at the given positions of chunk c from their priority
// levels. It does not modify c.
func (q *Queue) removeFromLevels(c *chunk, slots []slot, which slotSet) {
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		l := q.findLevel(levelCode(slots[i].state))
		l.remove(c.index, i)
		if l.count == 0 {
			q.levels = slices.DeleteFunc(q.levels, func(x *level) bool { return x == l })
		}
	}
}

// NextInLevel returns the first live message of a priority level whose sequence number is at least
// from.
func (q *Queue) NextInLevel(code uint8, from uint64) (uint64, bool) {
	if code != 0 {
		if l := q.findLevel(code); l != nil {
			return l.next(from)
		}
		return 0, false
	}
	if len(q.levels) == 0 {
		return q.Next(from)
	}
	if from = max(from, 1); from > q.last {
		return 0, false
	}
	where, exact := q.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(q.chunks); where++ {
		c := q.chunks[where]
		defaultLevel := c.live.without(c.leveled)
		if i := defaultLevel.from(position); i >= 0 {
			return c.first() + uint64(i), true
		}
		position = 0
	}
	return 0, false
}

// LevelCodes appends the codes of the priority levels that have live messages, highest priority
// first. Code 0 stands for the messages that set no priority, and is sorted as if it had the
// priority defaultLevel.
func (q *Queue) LevelCodes(defaultLevel uint8, into []uint8) []uint8 {
	others := uint64(0)
	for _, l := range q.levels {
		others += l.count
	}
	rest := q.count > others
	for _, l := range slices.Backward(q.levels) {
		if rest && l.code <= defaultLevel { // if defaultLevel > 0, l.code is the priority plus one
			into, rest = append(into, 0), false
		}
		into = append(into, l.code)
	}
	if rest {
		into = append(into, 0)
	}
	return into
}

// LevelOf returns the code of a live message's priority level, or 0 if the message is not live.
func (q *Queue) LevelOf(sequence uint64) uint8 {
	if len(q.levels) == 0 {
		return 0
	}
	return levelCode(q.state(sequence))
}

// LastInLevel returns an upper bound on the sequence numbers in a priority level. The code must be
// one that LevelCodes returned.
func (q *Queue) LastInLevel(code uint8) uint64 {
	if code == 0 {
		return q.last
	}
	return q.findLevel(code).last()
}
