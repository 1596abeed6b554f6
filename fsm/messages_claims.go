package fsm

import (
	"maps"
	"math/bits"
	"slices"
)

// claims indexes the live messages of a length-limited queue that are reserved for or delivered to
// a consumer (rule 3). All other live messages are ready. The index is derived from the slot
// states, which snapshots and the hash cover, and is empty in a queue without claims.
type claims struct {
	chunks       map[uint64]*slotSet // keyed by chunk index
	count, bytes uint64
	from         uint64 // lower bound on the ready messages of the default level
}

func (h *claims) add(c *chunk, position int, body uint32) {
	set := h.chunks[c.index]
	if set == nil {
		if h.chunks == nil {
			h.chunks = make(map[uint64]*slotSet)
		}
		set = new(slotSet)
		h.chunks[c.index] = set
	}
	set.add(position)
	h.count++
	h.bytes += uint64(body)
}

func (h *claims) remove(c *chunk, position int, body uint32) {
	set := h.chunks[c.index]
	set.remove(position)
	if *set == (slotSet{}) {
		delete(h.chunks, c.index)
	}
	h.count--
	h.bytes -= uint64(body)
}

// IsClaimed reports whether a message is claimed.
func (m *Queue) IsClaimed(sequence uint64) bool {
	if m.claims.count == 0 || sequence == 0 {
		return false
	}
	set := m.claims.chunks[(sequence-1)/chunkSlots]
	return set != nil && set.has(int((sequence-1)%chunkSlots))
}

// Claim claims a message. It returns false if the message is not live or is already claimed.
func (m *Queue) Claim(sequence uint64) bool {
	where, position, ok := m.at(sequence)
	if !ok || m.IsClaimed(sequence) {
		return false
	}
	c := m.writable(where)
	m.version++
	m.setState(c, position, c.slots[position].state|slotClaimed)
	m.claims.add(c, position, c.slots[position].body)
	return true
}

// Unclaim makes a claimed message ready again. It returns false if the message is not claimed.
func (m *Queue) Unclaim(sequence uint64) bool {
	if !m.IsClaimed(sequence) {
		return false
	}
	where, position, _ := m.at(sequence)
	c := m.writable(where)
	m.version++
	m.setState(c, position, c.slots[position].state&^slotClaimed)
	m.claims.remove(c, position, c.slots[position].body)
	m.claims.from = min(m.claims.from, sequence)
	return true
}

// UnclaimAll releases all claims, in time proportional to their number.
func (m *Queue) UnclaimAll() {
	for _, r := range m.ClaimedRuns() {
		for sequence := r.From; sequence <= r.To; sequence++ {
			m.Unclaim(sequence)
		}
	}
}

// ClaimedRuns returns the claimed messages as ascending, disjoint runs.
func (m *Queue) ClaimedRuns() (runs []Run) {
	if m.claims.count == 0 {
		return nil
	}
	for _, index := range slices.Sorted(maps.Keys(m.claims.chunks)) {
		set := m.claims.chunks[index]
		for i := set.from(0); i >= 0; i = set.from(i + 1) {
			sequence := index*chunkSlots + 1 + uint64(i)
			if n := len(runs); n > 0 && runs[n-1].To+1 == sequence {
				runs[n-1].To = sequence
			} else {
				runs = append(runs, Run{sequence, sequence})
			}
		}
	}
	return runs
}

// WithoutClaimed returns the ascending, disjoint runs with the claimed messages removed.
func (m *Queue) WithoutClaimed(runs []Run) []Run {
	if m.claims.count == 0 {
		return runs
	}
	var out []Run
	for _, r := range runs {
		for at, ok := m.Next(r.From); ok && at <= r.To; at, ok = m.Next(at + 1) {
			switch n := len(out); {
			case m.IsClaimed(at):
			case n > 0 && out[n-1].To+1 == at:
				out[n-1].To = at
			default:
				out = append(out, Run{at, at})
			}
		}
	}
	return out
}

// WithClaimed returns the union of the ascending, disjoint runs and the claimed messages.
func (m *Queue) WithClaimed(runs []Run) []Run {
	if m.claims.count == 0 {
		return runs
	}
	return ascending(append(m.ClaimedRuns(), runs...))
}

// CountReadyOutside returns the number of live messages that are neither claimed nor in the
// ascending, disjoint runs.
func (m *Queue) CountReadyOutside(runs []Run) uint64 {
	taken := m.CountLive(runs) + m.claims.count
	for index, set := range m.claims.chunks {
		covered, _ := within(runs, index*chunkSlots+1)
		for w, word := range set {
			taken -= uint64(bits.OnesCount64(word & covered[w])) // claimed and in runs: counted twice
		}
	}
	return m.count - taken
}

// firstReady returns the first unclaimed message of a level. For the default level it resumes at
// the previous result, because any number of dying messages may precede it.
func (m *Queue) firstReady(code uint8) (uint64, bool) {
	if code != 0 {
		return m.firstReadyIn(code)
	}
	from := max(m.claims.from, 1)
	where, exact := m.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(m.chunks); where++ {
		c := m.chunks[where]
		ready := c.live.without(c.leveled)
		if set := m.claims.chunks[c.index]; set != nil {
			ready = ready.without(*set)
		}
		if i := ready.from(position); i >= 0 {
			m.claims.from = c.first() + uint64(i)
			return m.claims.from, true
		}
		position = 0
	}
	m.claims.from = m.last + 1
	return 0, false
}

// firstReadyIn implements firstReady for a non-default level. Its cost is proportional to the
// chunks, not the claims.
func (m *Queue) firstReadyIn(code uint8) (uint64, bool) {
	l := m.findLevel(code)
	if l == nil {
		return 0, false
	}
	for _, p := range l.pages {
		ready := p.set
		if claimed := m.claims.chunks[p.chunk]; claimed != nil {
			ready = ready.without(*claimed)
		}
		if i := ready.from(0); i >= 0 {
			return p.chunk*chunkSlots + 1 + uint64(i), true
		}
	}
	return 0, false
}
