package fsm

import "github.com/warrenmq/warren/fsm/internal/rules/arguments"

// DeliveryRules holds what restricts and orders the deliveries of a queue. The leader enforces it.
type DeliveryRules = arguments.Delivery

// DeliveryRules returns the rules of a queue, which are zero if it does not exist.
//
//go:noinline
func (m *Machine) DeliveryRules(queue uint64) (r DeliveryRules) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		r = q.deliveryRules()
	}
	return r
}

func (q *queue) deliveryRules() (r DeliveryRules) {
	if q.rules.Delivery != nil {
		r = *q.rules.Delivery
	}
	r.Paused = q.paused
	return r
}

func (s *state) applyPauseQueue(c *PauseQueue) Result {
	switch q := s.queues[c.Queue]; {
	case q == nil || q.isDelayQueue():
		return deletedQueue(c.Queue)
	case q.stream != nil:
		return refuse(PreconditionFailed, "cannot pause or resume '%s' in vhost '%s': it is a stream",
			q.name, q.vhost.name)
	case q.mqtt != nil:
		return refuse(PreconditionFailed, "cannot pause or resume '%s' in vhost '%s': it belongs to MQTT",
			q.name, q.vhost.name)
	case q.paused != c.Paused:
		q.paused = c.Paused
		s.renewLease(q)
		s.touch(q)
		s.entry.limited = append(s.entry.limited, q.number)
	}
	return Result{}
}
