package fsm

// MemoryUsage is the memory that one or more queues use, in bytes.
type weights struct {
	contents  uint64 // message contents; a shared message counts once per queue
	unwritten uint64 // the part of Contents that is not in a file yet and cannot be evicted
	index     uint64 // the per-message index
}

func (w *weights) remove(other weights) {
	w.contents -= other.contents
	w.unwritten -= other.unwritten
	w.index -= other.index
}

// updateMemoryUsage refreshes q's share of the state's total memory usage.
func (s *state) weigh(q *queue) {
	now := q.messages.weights()
	s.memory.contents += now.contents - q.held.contents
	s.memory.unwritten += now.unwritten - q.held.unwritten
	s.memory.index += now.index - q.held.index
	q.held = now
}

func (m *messages) weights() weights { return weights{m.memory, m.unwritten, m.index} }

// bodyMemory returns the budget in bytes for cached bodies. The budget shrinks as the index grows,
// because both share Options.Memory. The caller must hold m.mu.
func (m *Machine) bodyMemory() uint64 {
	most := uint64(DefaultBodyMemory)
	if m.options.BodyMemory > 0 {
		most = uint64(m.options.BodyMemory)
	}
	if m.options.Memory <= 0 {
		return most
	}
	index, least := m.state.memory.index, most/leastBodies
	if total := uint64(m.options.Memory); index+least < total {
		return min(most, total-index)
	}
	return least
}

// minBodyDivisor sets the minimum body cache to BodyMemory / minBodyDivisor.
const leastBodies = 8

// Bodies returns the bytes of message contents in memory, and how many of those are not in a file
// yet and so cannot be evicted before the next snapshot. A message in several queues counts once
// per queue.
func (m *Machine) Bodies() (memory, unwritten uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.memory.contents, m.state.memory.unwritten
}

// Taken returns the total bytes of message contents enqueued since the process started or the state
// was last replaced. A message in several queues counts once per queue.
func (m *Machine) Taken() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.taken
}
