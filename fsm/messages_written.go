package fsm

// location is the position of a message's record in a file.
type location struct {
	sequence uint64
	offset   int64
	length   uint32
	file     uint32
}

// setLocation records that a message has moved from file number from (0 for memory) to p. On the
// first write it replaces the content with copied, or evicts it if copied is nil. It ignores a
// message that is gone or no longer in from.
func (m *Queue) setLocation(p location, from uint32, copied *Content) {
	where, position, ok := m.slotOf(p.sequence)
	if !ok || !m.chunks[where].contains(position) {
		return
	}
	c := m.writable(where)
	s := &c.slots[position]
	if s.file != from {
		return
	}
	if from == 0 {
		c.unwritten--
		m.unwritten -= s.size()
		if copied == nil {
			m.evictContent(c, s)
		} else {
			s.content = copied
		}
	}
	s.file, s.offset, s.length = p.file, uint64(p.offset), p.length
}

// evictContent drops a slot's content from memory.
func (m *Queue) evictContent(c *chunk, s *slot) {
	if s.content != nil {
		c.cached--
		m.memory -= s.size()
		s.content = nil
	}
}

// evict drops written contents from memory, newest first, until at most keep bytes remain. Each
// call processes at most limit chunks, going down from position end. It returns the position at
// which to continue, or 0 when it is done.
func (m *Queue) evict(keep uint64, end, limit int) int {
	end = min(end, len(m.chunks))
	for ; end > 0 && limit > 0 && m.memory > keep; end, limit = end-1, limit-1 {
		if c := m.chunks[end-1]; c.cached == c.unwritten {
			continue // no content in this chunk is both in memory and in a file
		}
		c := m.writable(end - 1)
		for i := len(c.slots) - 1; i >= 0 && m.memory > keep; i-- {
			if c.slots[i].file != 0 {
				m.evictContent(c, &c.slots[i])
			}
		}
		m.pack(end - 1)
	}
	if m.memory <= keep {
		return 0
	}
	return end
}
