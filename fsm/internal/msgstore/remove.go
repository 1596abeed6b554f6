package msgstore

import "math/bits"

// Remove removes a message. It returns false if the message is not live.
func (q *Queue) Remove(sequence uint64) bool {
	where, position, ok := q.at(sequence)
	if !ok {
		return false
	}
	var one slotSet
	one.add(position)
	q.removeFrom(where, one)
	return true
}

// RemoveRuns switches to a single pass over all chunks when its ranges cover at least
// bulkMinSequences sequence numbers in total, and at least bulkMinPerChunk for each chunk of the
// queue.
const (
	bulkMinSequences = 4 * chunkSlots
	bulkMinPerChunk  = 16
)

// RemoveRuns removes the live messages in the given sequence ranges, which must be ascending and
// disjoint, and returns their number. Its cost depends on the number of messages removed, not on
// the width of the ranges.
func (q *Queue) RemoveRuns(runs []Run) uint64 {
	threshold := max(bulkMinSequences, bulkMinPerChunk*uint64(len(q.chunks)))
	var width, removed uint64
	for _, r := range runs {
		width += min(r.To-r.From, threshold) + 1
		if width >= threshold {
			return q.removeMany(runs, false)
		}
	}
	for at := uint64(1); len(runs) > 0; {
		at = max(at, runs[0].From)
		where, _ := q.find((at - 1) / chunkSlots)
		if where == len(q.chunks) {
			break
		}
		c := q.chunks[where]
		var selected slotSet
		selected, runs = within(runs, c.first())
		at = c.first() + chunkSlots
		if selected = selected.and(c.live); selected != (slotSet{}) {
			removed += uint64(selected.count())
			q.removeFrom(where, selected)
		}
	}
	return removed
}

// removeFrom removes live messages from one chunk. A packed chunk stays packed.
func (q *Queue) removeFrom(where int, which slotSet) {
	q.version++
	c := q.chunks[where]
	slots := c.slots
	if c.packed != nil {
		slots = make([]slot, chunkSlots)
		c.unpackOnly(slots, which)
	}
	q.tally(c, slots, which, ^uint64(0))
	q.clearSlots(where, slots, which)
	q.dropEmpty(where)
}

// dropEmpty frees the chunk q.chunks[where] if it has no messages.
func (q *Queue) dropEmpty(where int) {
	c := q.chunks[where]
	if c.count == 0 && (where < len(q.chunks)-1 || c.length() == chunkSlots) {
		q.drop(where) // a partly filled last chunk is kept for the next append
	}
}

// RemoveExcept removes all live messages outside the given sequence ranges, which must be ascending
// and disjoint, and returns their number.
func (q *Queue) RemoveExcept(kept []Run) uint64 { return q.removeMany(kept, true) }

// removeMany removes the live messages inside the ascending, disjoint sequence ranges, or outside
// them if invert is set, and returns their number.
func (q *Queue) removeMany(runs []Run, invert bool) uint64 {
	removed := uint64(0)
	selected := make([]slotSet, len(q.chunks))
	for i, c := range q.chunks {
		selected[i], runs = within(runs, c.first())
		for w, live := range c.live {
			if invert {
				selected[i][w] = ^selected[i][w]
			}
			selected[i][w] &= live
			removed += uint64(bits.OnesCount64(selected[i][w]))
		}
	}
	if removed > 0 {
		q.removeSelected(selected, removed)
	}
	return removed
}

// removesInBulk reports whether removePages makes one pass over all chunks. It then leaves unchanged the
// chunks that it empties.
func (q *Queue) removesInBulk(pages []levelPage) bool { return len(pages) > len(q.chunks)/chunkSlots }

// removePages removes live messages, which are grouped by chunk in ascending order.
func (q *Queue) removePages(pages []levelPage) {
	if !q.removesInBulk(pages) {
		for _, p := range pages {
			where, _ := q.find(p.chunk)
			q.removeFrom(where, p.set)
		}
		return
	}
	selected, removed := make([]slotSet, len(q.chunks)), 0
	for _, p := range pages {
		where, _ := q.find(p.chunk)
		selected[where], removed = p.set, removed+p.set.count()
	}
	q.removeSelected(selected, uint64(removed))
}

// removeSelected removes a set of live messages from each chunk. To keep purges and bulk
// acknowledgements fast, it either subtracts the removed messages from the queue's totals or recounts
// the remaining ones, whichever are fewer. It decodes only the chunks that it counts or changes.
func (q *Queue) removeSelected(selected []slotSet, removed uint64) {
	q.viewed = nil
	q.version++
	recompute := removed > q.count/2 // recount the remaining messages instead of subtracting the removed ones
	if recompute {
		q.trackBytes(-q.count-q.dying.count, -q.bytes-q.dying.bytes, -q.stored)
		q.count, q.bytes, q.memory, q.unwritten, q.large, q.sum = 0, 0, 0, 0, 0, 0
		q.claims, q.census, q.stored = claims{}, Census{}, 0
	}
	kept := q.chunks[:0]
	var cache SlotCache
	for i, c := range q.chunks {
		remaining := c.live
		for w := range remaining {
			remaining[w] &^= selected[i][w]
		}
		if counted := remaining.or(c.dying); recompute && counted != (slotSet{}) {
			q.tally(c, cache.slots(c), counted, 1)
		} else if !recompute && selected[i] != (slotSet{}) {
			q.tally(c, cache.slots(c), selected[i], ^uint64(0))
		}
		if remaining == (slotSet{}) && c.dying == (slotSet{}) {
			if q.watch != nil {
				q.reportRemoved(c.index, selected[i])
			}
			if leveled := selected[i].and(c.leveled); leveled != (slotSet{}) {
				q.removeFromLevels(c, cache.slots(c), leveled)
			}
			q.index -= c.heapBytes()
			continue
		}
		if selected[i] != (slotSet{}) {
			c = q.clearSlots(i, cache.slots(c), selected[i])
		}
		kept = append(kept, c)
	}
	if recompute { // the recount included the messages that await dead-lettering
		q.count, q.bytes = q.count-q.dying.count, q.bytes-q.dying.bytes
	}
	clear(q.chunks[len(kept):])
	q.chunks = kept
}

// within intersects the sequence ranges with the chunk that starts at sequence number first. It
// returns the covered positions of the chunk, and the ranges that extend beyond the chunk.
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
func (q *Queue) tally(c *chunk, slots []slot, which slotSet, sign uint64) {
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		s := &slots[i]
		q.count += sign
		q.bytes += sign * uint64(s.body)
		q.stored += sign * uint64(s.length)
		q.trackBytes(sign, sign*uint64(s.body), sign*uint64(s.length))
		q.sum += sign * contribution(s.hash, c.first()+uint64(i), s.state, c.times(i))
		q.memory += sign * s.size()
		q.census.add(s, sign)
		switch {
		case s.state&slotClaimed == 0:
		case sign == 1:
			q.claims.add(c, i, s.body)
		default:
			q.claims.remove(c, i, s.body)
		}
		if s.file == 0 {
			q.countUnwritten(s, sign)
		}
	}
}

// clearSlots removes the messages at the positions in which from q.chunks[where], and returns the
// modified chunk. slots holds at least their decoded slots. A packed chunk is encoded again once
// most of its messages are gone.
func (q *Queue) clearSlots(where int, slots []slot, which slotSet) *chunk {
	c := q.own(where)
	if q.watch != nil {
		q.reportRemoved(c.index, which)
	}
	if leveled := which.and(c.leveled); leveled != (slotSet{}) {
		q.removeFromLevels(c, slots, leveled)
		c.leveled = c.leveled.without(which)
	}
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		s := &slots[i]
		if s.content != nil {
			c.cached--
		}
		if s.file == 0 {
			c.unwritten--
		}
		if s.changed() {
			c.changed--
		}
		c.count--
		if c.packed == nil {
			c.slots[i] = slot{}
		}
	}
	c.live = c.live.without(which)
	if c.packed != nil && 2*c.count < c.packedSlots.count() {
		q.index -= c.heapBytes()
		c.repack()
		q.index += c.heapBytes()
	}
	return c
}
