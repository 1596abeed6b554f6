package fsm

// Span finds messages to read without reading them. first is the first live message of a priority
// level, at or after from, for which skip is false. If there is none, first is above every message
// of the queue. n counts the level's messages from first up to the next skipped one, and is at most
// limit. skip must not call the Machine.
func (m *Machine) Span(number uint64, code uint8, from uint64, limit int, skip func(uint64) bool) (first uint64, n int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.queues[number]
	if q == nil {
		return from, 0
	}
	first, ok := q.messages.NextInLevel(code, from)
	for ok && skip(first) {
		first, ok = q.messages.NextInLevel(code, first+1)
	}
	if !ok {
		return max(from, q.messages.Last()+1), 0
	}
	for at := first; ok && n < limit && !skip(at); at, ok = q.messages.NextInLevel(code, at+1) {
		n++
	}
	return first, n
}
