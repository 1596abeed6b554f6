package fsm

import "github.com/warrenmq/warren/fsm/internal/digest"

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
	if arrived := c.arrivedAt(i); arrived != 0 {
		times = int64(digest.Mix(uint64(arrived), uint64(times)))
	}
	if at := c.notBefore(i); at != 0 {
		times = int64(digest.Mix(uint64(at), uint64(times)))
	}
	return times
}

// Postpone makes a live or dying message undeliverable until batch clock at, in ms.
func (m *Queue) Postpone(sequence uint64, at int64) {
	where, position, ok := m.slotOf(sequence)
	if !ok || !m.chunks[where].contains(position) {
		return
	}
	c := m.writable(where)
	m.version++
	s := &c.slots[position]
	m.sum -= contribution(s.hash, sequence, s.state, c.times(position))
	c.deferred = m.setTime(c.deferred, position, at)
	if !s.changed() {
		c.changed++
	}
	s.state |= slotDeferred
	m.sum += contribution(s.hash, sequence, s.state, c.times(position))
}
