package fsm

// updateMemoryUsage refreshes q's share of the state's total memory usage.
func (s *state) updateMemoryUsage(q *queue) {
	now := q.messages.MemoryUsage()
	s.memory.Sub(q.memoryUsage)
	s.memory.Add(now)
	q.memoryUsage = now
}

// bodyMemory returns the budget in bytes for cached bodies. The budget shrinks as the index grows,
// because both share Options.Memory. The caller must hold m.mu.
func (m *Machine) bodyMemory() uint64 {
	maxBytes := uint64(DefaultBodyMemory)
	if m.options.BodyMemory > 0 {
		maxBytes = uint64(m.options.BodyMemory)
	}
	if m.options.Memory <= 0 {
		return maxBytes
	}
	index, minBytes := m.state.memory.Index, maxBytes/minBodyDivisor
	if total := uint64(m.options.Memory); index+minBytes < total {
		return min(maxBytes, total-index)
	}
	return minBytes
}

// minBodyDivisor sets the minimum body cache to BodyMemory / minBodyDivisor.
const minBodyDivisor = 8

// Bodies returns the bytes of message contents in memory, and how many of those are not in a file
// yet and so cannot be evicted before the next snapshot. A message in several queues counts once
// per queue.
func (m *Machine) Bodies() (memory, unwritten uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.memory.Contents, m.state.memory.Unwritten
}

// Taken returns the total bytes of message contents enqueued since the process started or the state
// was last replaced. A message in several queues counts once per queue.
func (m *Machine) Taken() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.enqueuedBytes
}
