package msgstore

// dying counts the messages of a queue that await dead-lettering. They stay in their slots until a
// log entry moves them to their destinations.
type dying struct {
	count, bytes uint64
	from         uint64 // none of these messages has a lower sequence number
}

func (d *dying) add(sequence uint64, body uint32) {
	if d.count == 0 || sequence < d.from {
		d.from = sequence
	}
	d.count++
	d.bytes += uint64(body)
}

// DyingLen returns the number of messages that await dead-lettering.
func (q *Queue) DyingLen() uint64 { return q.dying.count }

// DyingBytes returns the total body size of the messages that await dead-lettering.
func (q *Queue) DyingBytes() uint64 { return q.dying.bytes }

// MarkDying turns a live message into one that awaits dead-lettering, with a two-bit reason. It
// returns false if the message is not live.
func (q *Queue) MarkDying(sequence uint64, reason uint8) bool {
	where, position, ok := q.at(sequence)
	if !ok {
		return false
	}
	c := q.writable(where)
	q.version++
	if c.slots[position].state&slotClaimed != 0 {
		q.claims.remove(c, position, c.slots[position].body)
	}
	q.census.add(&c.slots[position], ^uint64(0))
	q.setState(c, position, c.slots[position].state&^slotClaimed|slotDying|uint32(reason)<<slotReason)
	if c.leveled.has(position) {
		var one slotSet
		one.add(position)
		q.removeFromLevels(c, c.slots, one)
		c.leveled.remove(position)
	}
	c.live.remove(position)
	c.dying.add(position)
	q.count--
	q.bytes -= uint64(c.slots[position].body)
	q.dying.add(sequence, c.slots[position].body)
	if c.live == (slotSet{}) && where > 0 { // a backlog can die long before the next snapshot packs it
		q.pack(where)
	}
	return true
}

// revive undoes MarkDying for a message that is about to be trashed, and so needs no priority. The chunk
// must be unpacked and not shared with a snapshot.
func (q *Queue) revive(c *chunk, position int) {
	s := &c.slots[position]
	q.setState(c, position, s.state&^(slotDying|3<<slotReason))
	c.dying.remove(position)
	c.live.add(position)
	q.census.add(s, 1)
	q.count, q.bytes = q.count+1, q.bytes+uint64(s.body)
	q.dying.count, q.dying.bytes = q.dying.count-1, q.dying.bytes-uint64(s.body)
	if q.dying.from == c.first()+uint64(position) {
		q.dying.from++
	}
}

// DeathReason returns why a message is to be dead-lettered, as passed to MarkDying. ok is false if
// the message does not await dead-lettering.
func (q *Queue) DeathReason(sequence uint64) (reason uint8, ok bool) {
	where, position, ok := q.slotOf(sequence)
	if !ok || !q.chunks[where].dying.has(position) {
		return 0, false
	}
	var cache SlotCache
	return cache.slots(q.chunks[where])[position].status().Reason, true
}

// DyingDeliveries returns the delivery count of a message for which DeathReason has a result.
func (q *Queue) DyingDeliveries(sequence uint64) uint32 {
	where, position, _ := q.slotOf(sequence)
	var cache SlotCache
	return cache.slots(q.chunks[where])[position].state & maxDeliveryCount
}

// RemoveDying removes a message that awaits dead-lettering. It ignores any other sequence.
func (q *Queue) RemoveDying(sequence uint64) {
	where, position, ok := q.slotOf(sequence)
	if !ok || !q.chunks[where].dying.has(position) {
		return
	}
	c := q.writable(where)
	s := &c.slots[position]
	q.version++
	q.dying.count--
	q.dying.bytes -= uint64(s.body)
	q.stored -= uint64(s.length)
	q.trackBytes(^uint64(0), -uint64(s.body), -uint64(s.length))
	if q.dying.from == sequence {
		q.dying.from++
	}
	q.sum -= contribution(s.hash, sequence, s.state, c.times(position))
	q.memory -= s.size()
	if s.file == 0 {
		q.countUnwritten(s, ^uint64(0))
	}
	c.dying.remove(position)
	var one slotSet
	one.add(position)
	q.clearSlots(where, c.slots, one)
	q.dropEmpty(where)
}

// NextDying returns the first message that awaits dead-lettering, has a sequence number of at least
// from, and is not in the set without.
func (q *Queue) NextDying(from uint64, without SequenceSet) (uint64, bool) {
	if from = max(from, q.dying.from, 1); q.dying.count == 0 || from > q.last {
		return 0, false
	}
	where, exact := q.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(q.chunks); where++ {
		if c := q.chunks[where]; c.dying != (slotSet{}) {
			others := c.dying.without(without.chunks[c.index])
			if i := others.from(position); i >= 0 {
				return c.first() + uint64(i), true
			}
		}
		position = 0
	}
	return 0, false
}

// ListDying is like List, but lists the messages that await dead-lettering. It skips those in the
// set without, which must contain only such messages. It stops scanning after the last of them.
func (q *Queue) ListDying(from uint64, without SequenceSet, count, bytes int) (out []Message, loads []PendingRead) {
	var cache SlotCache
	count = min(count, int(q.dying.count)-without.count)
	for count > 0 && bytes > 0 {
		sequence, ok := q.NextDying(from, without)
		if !ok {
			break
		}
		where, position, _ := q.slotOf(sequence)
		c := q.chunks[where]
		s := &cache.slots(c)[position]
		if len(out) > 0 && s.listedBytes() > bytes {
			break
		}
		msg := q.message(c, position, s)
		if s.needsLoad(&msg) {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
		from, count, bytes = sequence+1, count-1, bytes-s.listedBytes()
	}
	return out, loads
}
