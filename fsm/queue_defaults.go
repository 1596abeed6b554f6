package fsm

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// RabbitMQDefaultsParameter is a global parameter. If it is true, nodes without settings of their own
// make queues classic by default, and read a dot in an MQTT topic as a slash. It is part of the state
// because stored policies, bindings and subscriptions depend on that. Streams then keep a segment, and new
// vhosts leave x-delay to delayed exchanges.
const RabbitMQDefaultsParameter = "warren_rabbitmq_defaults"

// HasRabbitMQDefaults reports whether RabbitMQDefaultsParameter is true.
func (m *Machine) HasRabbitMQDefaults() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).hasRabbitMQDefaults()
}

func (s *state) hasRabbitMQDefaults() bool {
	value, _ := s.parameters.Get(0, "", RabbitMQDefaultsParameter)
	return value == "true"
}

// DeliveryLimitParameter is a global parameter. It holds the delivery limit of the quorum queues that
// have a dead-letter exchange and no limit of their own. That limit drops no message: its dead letters
// stay until a queue accepts them, and may return to their queue like rejected ones.
const DeliveryLimitParameter = "warren_default_delivery_limit"

// lacksOwnLimit reports whether only DeliveryLimitParameter can have limited the deliveries of q, which
// may be nil.
func (s *state) lacksOwnLimit(q *queue) bool {
	return q != nil && q.rules.DeliveryLimit < 0 && s.featureLevel >= feature.DefaultDeliveryLimit
}

// deliveryLimit returns the number of failures that a message of q survives, or a negative number.
func (s *state) deliveryLimit(q *queue) int64 {
	if !q.rules.TakesDefaultLimit || !q.rules.DeadLetter || s.featureLevel < feature.DefaultDeliveryLimit {
		return q.rules.DeliveryLimit
	}
	value, _ := s.parameters.Get(0, "", DeliveryLimitParameter)
	if limit, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
		return limit
	}
	return -1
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
