package fsm

import "github.com/warrenmq/warren/fsm/internal/table"

// argument returns the queue argument with the given name, or nil.
func (q *QueueInfo) argument(name string) *table.Field {
	fields, _ := table.Parse(q.Arguments, nil)
	return table.Find(fields, name)
}

// Quorum reports whether the queue was declared with x-queue-type quorum.
func (q *QueueInfo) Quorum() bool {
	f := q.argument("x-queue-type")
	return f != nil && string(f.Value) == "quorum"
}

// Prioritized reports whether the queue supports priorities, that is, whether it has x-max-priority
// or was declared as a quorum queue.
func (q *QueueInfo) Prioritized() bool {
	fields, _ := table.Parse(q.Arguments, nil)
	return (&settings{arguments: fields}).rules().highest > 0
}

// SingleActiveConsumer reports whether the queue delivers to only one consumer at a time.
func (q *QueueInfo) SingleActiveConsumer() bool {
	f := q.argument("x-single-active-consumer")
	return f != nil && f.Tag == 't' && f.Value[0] != 0
}

// Expires reports whether the queue's arguments or a policy delete it after a period without use.
func (m *Machine) Expires(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.queues[queue]
	return q != nil && q.rules.expires > 0
}

// ConsumerTimeout returns the time in ms within which the queue's deliveries must be settled. ok is
// false if neither the arguments nor a policy set a timeout.
func (m *Machine) ConsumerTimeout(queue uint64) (ms int64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.queues[queue]
	if q == nil {
		return 0, false
	}
	ms = q.settings().integer("x-consumer-timeout")
	return max(ms, 0), ms >= 0
}
