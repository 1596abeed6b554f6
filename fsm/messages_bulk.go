package fsm

import "math/bits"

// RemoveRuns switches to a single pass over all chunks when the runs span at least bulkMinSequences
// sequences and at least bulkMinPerChunk per chunk.
const (
	manyMessages = 4 * chunkSlots
	manyOfChunk  = 16
)

// RemoveRuns removes the live messages in ascending, disjoint runs and returns their number. Its
// cost depends on the number of messages removed, not on the width of the runs.
func (m *messages) removeRuns(runs []Run) uint64 {
	many := max(manyMessages, manyOfChunk*uint64(len(m.chunks)))
	var width, removed uint64
	for _, r := range runs {
		if width += min(r.To-r.From, many) + 1; width >= many {
			return m.removeMany(runs, false)
		}
	}
	for at := uint64(1); len(runs) > 0; {
		at = max(at, runs[0].From)
		where, _ := m.find((at - 1) / chunkSlots)
		if where == len(m.chunks) {
			break
		}
		c := m.chunks[where]
		var goes slotSet
		goes, runs = within(runs, c.first())
		at = c.first() + chunkSlots
		if goes = goes.and(c.live); goes != (slotSet{}) {
			removed += uint64(goes.count())
			m.removeFrom(where, goes)
		}
	}
	return removed
}

// removeFrom removes live messages from one chunk. A packed chunk stays packed.
func (m *messages) removeFrom(where int, which slotSet) {
	m.version++
	c := m.chunks[where]
	slots := c.slots
	if c.packed != nil {
		var open opened
		slots = open.slots(c)
	}
	m.tally(c, slots, which, ^uint64(0))
	m.strike(where, slots, which)
	m.dropEmpty(where)
}

// dropEmpty frees the chunk at position where if it has no messages.
func (m *messages) dropEmpty(where int) {
	c := m.chunks[where]
	if c.count == 0 && (where < len(m.chunks)-1 || c.length() == chunkSlots) {
		m.drop(where) // a partly filled last chunk is kept for the next append
	}
}

// RemoveExcept removes all live messages outside the ascending, disjoint runs and returns their
// number.
func (m *messages) removeExcept(held []Run) uint64 { return m.removeMany(held, true) }

// removeMany removes the live messages inside ascending, disjoint runs, or outside them if invert
// is set, and returns their number. It keeps purges and bulk acknowledgements fast by updating the
// totals from the smaller of the removed and the remaining messages.
func (m *messages) removeMany(runs []Run, others bool) uint64 {
	before, going := m.count, uint64(0)
	goes := make([]slotSet, len(m.chunks))
	for i, c := range m.chunks {
		goes[i], runs = within(runs, c.first())
		for w, live := range c.live {
			if others {
				goes[i][w] = ^goes[i][w]
			}
			goes[i][w] &= live
			going += uint64(bits.OnesCount64(goes[i][w]))
		}
	}
	if going == 0 {
		return 0
	}
	m.viewed = nil
	m.version++
	afresh := going > before/2 // recompute the totals from the survivors instead of subtracting
	if afresh {
		m.grow(-m.bytes - m.dying.bytes)
		m.count, m.bytes, m.memory, m.unwritten, m.sum = 0, 0, 0, 0, 0
		m.claims = claims{}
	}
	kept := m.chunks[:0]
	var open opened
	for i, c := range m.chunks {
		stays := c.live
		for w := range stays {
			stays[w] &^= goes[i][w]
		}
		if afresh {
			m.tally(c, open.slots(c), stays.or(c.dying), 1)
		} else {
			m.tally(c, open.slots(c), goes[i], ^uint64(0))
		}
		if stays == (slotSet{}) && c.dying == (slotSet{}) {
			if leveled := goes[i].and(c.leveled); leveled != (slotSet{}) {
				m.leaveLevels(c, open.slots(c), leveled)
			}
			m.index -= c.weight()
			continue
		}
		if goes[i] != (slotSet{}) {
			c = m.strike(i, open.slots(c), goes[i])
		}
		kept = append(kept, c)
	}
	if afresh { // tally counted the dying messages as live
		m.count, m.bytes = m.count-m.dying.count, m.bytes-m.dying.bytes
	}
	clear(m.chunks[len(kept):])
	m.chunks = kept
	return going
}

// within returns the positions that runs cover in the chunk that starts at sequence first, and the
// runs that extend beyond that chunk.
func within(runs []Run, first uint64) (covered slotSet, rest []Run) {
	for len(runs) > 0 && runs[0].From < first+chunkSlots {
		if r := runs[0]; r.To >= first {
			from, to := max(r.From, first)-first, min(r.To-first, chunkSlots-1)
			for w := from / 64; w <= to/64; w++ {
				word := ^uint64(0)
				if w == from/64 {
					word <<= from % 64
				}
				if w == to/64 {
					word &= ^uint64(0) >> (63 - to%64)
				}
				covered[w] |= word
			}
			if r.To >= first+chunkSlots {
				break
			}
		}
		runs = runs[1:]
	}
	return covered, runs
}

// tally adds the given messages of a chunk to the queue's totals if sign is 1, or subtracts them if
// sign is ^uint64(0).
func (m *messages) tally(c *chunk, slots []slot, which slotSet, sign uint64) {
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		s := &slots[i]
		m.count += sign
		m.bytes += sign * uint64(s.body)
		m.grow(sign * uint64(s.body))
		m.sum += sign * contribution(s.hash, c.first()+uint64(i), s.state, c.times(i))
		m.memory += sign * s.size()
		switch {
		case s.state&slotClaimed == 0:
		case sign == 1:
			m.claims.add(c, i, s.body)
		default:
			m.claims.remove(c, i, s.body)
		}
		if s.file == 0 {
			m.unwritten += sign * s.size()
		}
	}
}

// clearSlots removes messages from the chunk at where, whose unpacked slots are given, and returns
// the modified chunk. It repacks a packed chunk once most of its messages are gone.
func (m *messages) strike(where int, slots []slot, which slotSet) *chunk {
	c := m.own(where)
	if leveled := which.and(c.leveled); leveled != (slotSet{}) {
		m.leaveLevels(c, slots, leveled)
		c.leveled = c.leveled.without(which)
	}
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		s := &slots[i]
		if s.content != nil {
			c.held--
		}
		if s.file == 0 {
			c.unwritten--
		}
		if s.changed() {
			c.counted--
		}
		c.count--
		if c.packed == nil {
			c.slots[i] = slot{}
		}
	}
	c.live = c.live.without(which)
	if c.packed != nil && 2*c.count < c.rows.count() {
		m.index -= c.weight()
		c.pack(slots)
		m.index += c.weight()
	}
	return c
}
