package fsm

// VisitQueues calls visit for each queue of a vhost, in no particular order. Like ScanQueues, it
// locks the state only for a few queues at a time, and never during visit.
func (m *Machine) VisitQueues(number uint64, visit func(QueueInfo)) {
	scan(m, number, func(v *vhost) map[string]*queue { return v.queues }, visit,
		func(q *queue) (QueueInfo, bool) { return q.info(), true })
}

// VisitQueueNames is like VisitQueues for the names alone.
func (m *Machine) VisitQueueNames(number uint64, visit func(string)) {
	scan(m, number, func(v *vhost) map[string]*queue { return v.queues }, visit,
		func(q *queue) (string, bool) { return q.name, true })
}

// VisitBindings is like VisitQueues for bindings. It omits those of the default exchange.
func (m *Machine) VisitBindings(number uint64, visit func(BindingInfo)) {
	scan(m, number, func(v *vhost) map[bindingKey]*binding { return v.bindings }, visit,
		func(b *binding) (BindingInfo, bool) { return b.info(), true })
}

// ObjectCounts returns the number of queues and exchanges in a vhost.
func (m *Machine) ObjectCounts(vhost uint64) (queues, exchanges int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := m.state.vhosts[vhost]; v != nil {
		return len(v.queues), len(v.exchanges)
	}
	return 0, 0
}

// QueueCreated returns QueueUsage.Created alone.
func (m *Machine) QueueCreated(number uint64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := m.state.queues[number]; q != nil {
		return q.created
	}
	return 0
}
