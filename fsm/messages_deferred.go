package fsm

// notBefore returns the earliest redelivery time of position i, or 0 if it has no retry delay.
func (c *chunk) notBefore(i int) int64 {
	if i >= len(c.deferred) {
		return 0
	}
	return c.deferred[i]
}

// times combines the expiry, arrival and retry times of position i for the message's hash
// contribution.
func (c *chunk) times(i int) int64 {
	times := c.expiresAt(i)
	if came := c.cameAt(i); came != 0 {
		times = int64(mix(uint64(came), uint64(times)))
	}
	if at := c.notBefore(i); at != 0 {
		times = int64(mix(uint64(at), uint64(times)))
	}
	return times
}

// Postpone makes a live or dying message undeliverable until batch clock at, in ms.
func (m *messages) postpone(sequence uint64, at int64) {
	where, position, ok := m.slotOf(sequence)
	if !ok || !m.chunks[where].keeps(position) {
		return
	}
	c := m.writable(where)
	m.version++
	s := &c.slots[position]
	m.sum -= contribution(s.hash, sequence, s.state, c.times(position))
	c.deferred = m.note(c.deferred, position, at)
	if !s.changed() {
		c.counted++
	}
	s.state |= slotDeferred
	m.sum += contribution(s.hash, sequence, s.state, c.times(position))
}
