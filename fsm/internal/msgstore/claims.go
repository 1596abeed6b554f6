package msgstore

import (
	"maps"
	"math/bits"
	"slices"
)

// claims indexes the claimed messages of a length-limited queue: those that are reserved for or
// delivered to a consumer (rule 3). All other live messages are ready for delivery. The index can
// be rebuilt from the messages' state flags, so snapshots and the state hash do not include it. It
// is empty in a queue without claims.
type claims struct {
	chunks       map[uint64]*slotSet // positions of the claimed messages, by chunk index
	count, bytes uint64
	from         uint64 // no unclaimed message of the default priority has a lower sequence number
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

// Claimed returns the number and total body size of the messages that are reserved for or delivered
// to a consumer.
func (q *Queue) Claimed() (count, bytes uint64) { return q.claims.count, q.claims.bytes }

// IsClaimed reports whether a message is marked as reserved for or delivered to a consumer.
func (q *Queue) IsClaimed(sequence uint64) bool {
	if q.claims.count == 0 || sequence == 0 {
		return false
	}
	set := q.claims.chunks[(sequence-1)/chunkSlots]
	return set != nil && set.has(int((sequence-1)%chunkSlots))
}

// Claim marks a message as reserved for a consumer. It returns false if the message is not live or
// is already claimed.
func (q *Queue) Claim(sequence uint64) bool {
	where, position, ok := q.at(sequence)
	if !ok || q.IsClaimed(sequence) {
		return false
	}
	c := q.writable(where)
	q.version++
	q.setState(c, position, c.slots[position].state|slotClaimed)
	q.claims.add(c, position, c.slots[position].body)
	return true
}

// Unclaim ends a message's reservation for a consumer, which makes it ready for delivery again. It
// returns false if the message is not claimed.
func (q *Queue) Unclaim(sequence uint64) bool {
	if !q.IsClaimed(sequence) {
		return false
	}
	where, position, _ := q.at(sequence)
	c := q.writable(where)
	q.version++
	q.setState(c, position, c.slots[position].state&^slotClaimed)
	q.claims.remove(c, position, c.slots[position].body)
	q.claims.from = min(q.claims.from, sequence)
	return true
}

// UnclaimAll makes all messages that are reserved for consumers ready for delivery again. Its cost
// is proportional to their number.
func (q *Queue) UnclaimAll() {
	for _, r := range q.ClaimedRuns() {
		for sequence := r.From; sequence <= r.To; sequence++ {
			q.Unclaim(sequence)
		}
	}
}

// ClaimedRuns returns the sequence numbers of the messages that are reserved for consumers, as
// ascending, disjoint ranges.
func (q *Queue) ClaimedRuns() (runs []Run) {
	if q.claims.count == 0 {
		return nil
	}
	for _, index := range slices.Sorted(maps.Keys(q.claims.chunks)) {
		set := q.claims.chunks[index]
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

// WithoutClaimed returns the given sequence ranges without the messages that are reserved for
// consumers. The ranges must be ascending and disjoint.
func (q *Queue) WithoutClaimed(runs []Run) []Run {
	if q.claims.count == 0 {
		return runs
	}
	var out []Run
	for _, r := range runs {
		for at, ok := q.Next(r.From); ok && at <= r.To; at, ok = q.Next(at + 1) {
			switch n := len(out); {
			case q.IsClaimed(at):
			case n > 0 && out[n-1].To+1 == at:
				out[n-1].To = at
			default:
				out = append(out, Run{at, at})
			}
		}
	}
	return out
}

// WithClaimed returns the given sequence ranges plus the messages that are reserved for consumers.
// The ranges must be ascending and disjoint.
func (q *Queue) WithClaimed(runs []Run) []Run {
	if q.claims.count == 0 {
		return runs
	}
	return NormalizeRuns(append(q.ClaimedRuns(), runs...))
}

// CountReadyOutside returns the number of live messages that are neither reserved for a consumer
// nor in the given sequence ranges, which must be ascending and disjoint.
func (q *Queue) CountReadyOutside(runs []Run) uint64 {
	taken := q.CountLive(runs) + q.claims.count
	for index, set := range q.claims.chunks {
		covered, _ := within(runs, index*chunkSlots+1)
		for w, word := range set {
			taken -= uint64(bits.OnesCount64(word & covered[w])) // messages both claimed and in runs were counted twice
		}
	}
	return q.count - taken
}

// firstReady returns the first unclaimed message of the priority level with the given code. For the
// default level, the search resumes at the previous result, to avoid rescanning the many messages
// before it that may await dead-lettering.
func (q *Queue) firstReady(code uint8) (uint64, bool) {
	if code != 0 {
		return q.firstReadyIn(code)
	}
	from := max(q.claims.from, 1)
	where, exact := q.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(q.chunks); where++ {
		c := q.chunks[where]
		ready := c.live.without(c.leveled)
		if set := q.claims.chunks[c.index]; set != nil {
			ready = ready.without(*set)
		}
		if i := ready.from(position); i >= 0 {
			q.claims.from = c.first() + uint64(i)
			return q.claims.from, true
		}
		position = 0
	}
	q.claims.from = q.last + 1
	return 0, false
}

// firstReadyIn returns the first unclaimed message of a non-default priority level. Its cost
// depends on the number of chunks, not on the number of claimed messages.
func (q *Queue) firstReadyIn(code uint8) (uint64, bool) {
	l := q.findLevel(code)
	if l == nil {
		return 0, false
	}
	for _, p := range l.pages {
		ready := p.set
		if claimed := q.claims.chunks[p.chunk]; claimed != nil {
			ready = ready.without(*claimed)
		}
		if i := ready.from(0); i >= 0 {
			return p.chunk*chunkSlots + 1 + uint64(i), true
		}
	}
	return 0, false
}

// ClaimDeliverable claims up to limit messages that are deliverable at time now and have a sequence
// number of at least from. It returns how many it claimed. It takes the highest priority first, and
// the oldest message within a priority. defaultLevel is the priority of messages that set none.
func (q *Queue) ClaimDeliverable(defaultLevel uint8, from, limit uint64, now int64) (n uint64) {
	if limit == 0 || from > q.last {
		return 0
	}
	var buf [256]uint8
	for _, code := range q.LevelCodes(defaultLevel, buf[:0]) {
		first, ok := q.firstReady(code) // skip the leading claimed messages
		if !ok {
			continue
		}
		for at, ok := q.NextInLevel(code, max(from, first)); ok && n < limit; at, ok = q.NextInLevel(code, at+1) {
			where, position, _ := q.at(at)
			c := q.chunks[where]
			if e := q.expiry(c, position); (e <= 0 || e > now) && c.notBefore(position) <= now && q.Claim(at) {
				n++
			}
		}
	}
	return n
}

// NextToDrop returns the unclaimed message that the drop-head overflow policy removes first: the
// oldest one of the lowest priority. defaultLevel is the priority of messages that set none.
func (q *Queue) NextToDrop(defaultLevel uint8) (sequence uint64, ok bool) {
	if sequence, ok = q.firstReadyOfLowestLevel(defaultLevel); !ok {
		return 0, false
	}
	// The following messages are likely to be dropped next. Unpack their chunk now, so that it is
	// not decoded again for each of them.
	if where, _, _ := q.at(sequence); q.chunks[where].packed != nil {
		q.writable(where)
	}
	return sequence, true
}

func (q *Queue) firstReadyOfLowestLevel(defaultLevel uint8) (sequence uint64, ok bool) {
	if len(q.levels) == 0 {
		return q.firstReady(0)
	}
	var buf [256]uint8
	for _, code := range slices.Backward(q.LevelCodes(defaultLevel, buf[:0])) {
		if sequence, ok = q.firstReady(code); ok {
			return sequence, true
		}
	}
	return 0, false
}
