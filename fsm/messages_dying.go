package fsm

// Reason is the cause of a message's death, as recorded in its x-death header.
type Reason uint8

// The causes of death. They must fit in two bits.
const (
	Rejected Reason = iota
	Expired
	MaxLength
	DeliveryLimit
)

func (r Reason) String() string {
	return [...]string{"rejected", "expired", "maxlen", "delivery_limit"}[r]
}

// dying counts the messages of a queue that await dead-lettering. They stay in their slots until a
// log entry moves them to their destinations.
type dying struct {
	count, bytes uint64
	from         uint64 // lower bound on their sequences
}

func (d *dying) add(sequence uint64, body uint32) {
	if d.count == 0 || sequence < d.from {
		d.from = sequence
	}
	d.count++
	d.bytes += uint64(body)
}

// MarkDying turns a live message into one that awaits dead-lettering, with a two-bit reason. It
// returns false if the message is not live.
func (m *Queue) MarkDying(sequence uint64, why Reason) bool {
	where, position, ok := m.at(sequence)
	if !ok {
		return false
	}
	c := m.writable(where)
	m.version++
	if c.slots[position].state&slotClaimed != 0 {
		m.claims.remove(c, position, c.slots[position].body)
	}
	m.setState(c, position, c.slots[position].state&^slotClaimed|slotDying|uint32(why)<<slotReason)
	if c.leveled.has(position) {
		var one slotSet
		one.add(position)
		m.removeFromLevels(c, c.slots, one)
		c.leveled.remove(position)
	}
	c.live.remove(position)
	c.dying.add(position)
	m.count--
	m.bytes -= uint64(c.slots[position].body)
	m.dying.add(sequence, c.slots[position].body)
	return true
}

// DeathReason returns the reason passed to MarkDying. ok is false if the message is not dying.
func (m *Queue) DeathReason(sequence uint64) (why Reason, ok bool) {
	where, position, ok := m.slotOf(sequence)
	if !ok || !m.chunks[where].dying.has(position) {
		return 0, false
	}
	var cache SlotCache
	return Reason(cache.slots(m.chunks[where])[position].state >> slotReason & 3), true
}

// RemoveDying removes a message that awaits dead-lettering. It ignores any other sequence.
func (m *Queue) RemoveDying(sequence uint64) {
	where, position, ok := m.slotOf(sequence)
	if !ok || !m.chunks[where].dying.has(position) {
		return
	}
	c := m.writable(where)
	s := &c.slots[position]
	m.version++
	m.dying.count--
	m.dying.bytes -= uint64(s.body)
	m.trackBytes(-uint64(s.body))
	if m.dying.from == sequence {
		m.dying.from++
	}
	m.sum -= contribution(s.hash, sequence, s.state, c.times(position))
	m.memory -= s.size()
	if s.file == 0 {
		m.unwritten -= s.size()
	}
	c.dying.remove(position)
	var one slotSet
	one.add(position)
	m.clearSlots(where, c.slots, one)
	m.dropEmpty(where)
}

// NextDying returns the first dying sequence that is at least from and not in without.
func (m *Queue) NextDying(from uint64, without DyingSet) (uint64, bool) {
	if from = max(from, m.dying.from, 1); m.dying.count == 0 || from > m.last {
		return 0, false
	}
	where, exact := m.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(m.chunks); where++ {
		if c := m.chunks[where]; c.dying != (slotSet{}) {
			others := c.dying.without(without.chunks[c.index])
			if i := others.from(position); i >= 0 {
				return c.first() + uint64(i), true
			}
		}
		position = 0
	}
	return 0, false
}

// ListDying is like List for dying messages, skipping those in without, which must all be dying. It
// stops scanning after the last dying message.
func (m *Queue) ListDying(from uint64, without DyingSet, count, bytes int) (out []Message, loads []PendingRead) {
	var cache SlotCache
	count = min(count, int(m.dying.count)-without.count)
	for count > 0 && bytes > 0 {
		sequence, ok := m.NextDying(from, without)
		if !ok {
			break
		}
		where, position, _ := m.slotOf(sequence)
		c := m.chunks[where]
		s := &cache.slots(c)[position]
		if len(out) > 0 && int(s.body) > bytes {
			break
		}
		msg := m.message(c, position, s)
		if s.content == nil {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
		from, count, bytes = sequence+1, count-1, bytes-int(s.body)
	}
	return out, loads
}
