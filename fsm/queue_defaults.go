package fsm

import "cmp"

// RabbitMQDefaultsParameter is a global parameter. If it is true, nodes without settings of their own
// make queues classic by default, and read a dot in an MQTT topic as a slash. It is part of the state
// because stored policies, bindings and subscriptions depend on that.
const RabbitMQDefaultsParameter = "warren_rabbitmq_defaults"

// HasRabbitMQDefaults reports whether RabbitMQDefaultsParameter is true.
func (m *Machine) HasRabbitMQDefaults() bool {
	value, _ := m.Parameter(0, "", RabbitMQDefaultsParameter)
	return value == "true"
}

// ApplyQueueDefaults writes the leader's own settings into a declaration that it is about to propose.
// kind is the default type for a vhost without one, or "". With relaxed, a quorum queue can be
// redeclared as a classic one.
func (m *Machine) ApplyQueueDefaults(c *PutQueue, kind string, relaxed bool) {
	if kind == "" && !relaxed {
		return
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[c.Vhost]; v != nil {
		d := v.queueDeclaration(c, v.queues[c.Name], stateOf(m).featureLevel)
		d.DefaultType = cmp.Or(d.DefaultType, kind)
		d.StateType(relaxed)
	}
}
