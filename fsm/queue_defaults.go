package fsm

import "cmp"

// ApplyQueueDefaults writes the leader's own settings into a declaration that it is about to propose.
// kind is the default type for a vhost without one, or "". With relaxed, a quorum queue can be
// redeclared as a classic one.
func (m *Machine) ApplyQueueDefaults(c *PutQueue, kind string, relaxed bool) {
	if kind == "" && !relaxed {
		return
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := m.state.vhosts[c.Vhost]; v != nil {
		d := v.queueDeclaration(c, v.queues[c.Name], m.state.featureLevel)
		d.DefaultType = cmp.Or(d.DefaultType, kind)
		d.StateType(relaxed)
	}
}
