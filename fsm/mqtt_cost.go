package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/footprint"
	"github.com/warrenmq/warren/fsm/internal/keyed"
)

const (
	mqttSessionWork = 3 // replacing a session or a retained message in its table
	topicsPerCopy   = 4 // that are compared with a filter, by the estimate and again by apply
	bytesPerCopy    = 4 << 10
)

// addMQTT adds the cost of a command on MQTT sessions.
func (e *Estimator) addMQTT(cost *Cost, c Command) {
	s := e.state()
	cost.Work += mqttSessionWork
	switch c := c.(type) {
	case ConnectMQTT:
		e.addMQTT(cost, DeleteMQTTSession{Vhost: c.Vhost, Client: c.Client})
	case DeleteMQTTSession:
		if m := s.mqttSessions.Get(c.Vhost, c.Client); m != nil {
			if m.Will.Topic != "" {
				e.addPublish(cost, willOf(m))
				cost.Refusal = Result{} // a will has a single short key
			}
			cost.Work += int64(e.deletionWork(s.queues[m.Queue]) + len(m.Subscriptions)*queueDeletionWork + len(m.Will.Body)/bytesPerCopy)
		}
	case SubscribeMQTT:
		m, _ := s.mqttSessions.OwnedBy(c.Owner)
		queue, binding := subscriptionTopology(&m, c.Subscription.Filter)
		_, size, compared := s.retainedFor(m.Vhost, &c)
		cost.Copies, cost.CopyBytes = int64(size.Count), int64(size.Stored)
		cost.Work += cost.Copies + cost.CopyBytes/bytesPerCopy +
			int64((compared+len(m.Subscriptions))/topicsPerCopy+e.topologyWork(queue)+e.topologyWork(binding))
	case UnsubscribeMQTT:
		m, _ := s.mqttSessions.OwnedBy(c.Owner)
		e.reroute(m.Vhost, 0)
		cost.Work += int64(queueDeletionWork + len(m.Subscriptions)/topicsPerCopy)
	case AdvanceMQTT:
		cost.Work += int64(len(c.Received))
	}
}

// mqttGrowth implements Machine.Growth for MQTT's commands.
func (s *state) mqttGrowth(c Command) (bytes uint64) {
	switch c := c.(type) {
	case ConnectMQTT:
		if c.Expiry > 0 || c.Will.Topic != "" { // otherwise it is a small part of its connection
			return s.mqttSessions.Growth(c.Vhost, s.connected(&c).Row())[keyed.Memory]
		}
	case SubscribeMQTT:
		m, ok := s.mqttSessions.OwnedBy(c.Owner)
		if _, exists := m.Find(c.Subscription.Filter); ok && !exists {
			queue, binding := subscriptionTopology(&m, c.Subscription.Filter)
			if bytes = footprint.TopicBinding(binding.Key, nil).Memory(); s.vhosts[m.Vhost].queues[queue.Name] == nil {
				bytes += footprint.Queue(queue.Name, queue.Arguments).Memory()
			}
		}
	case *PublishMQTT:
		if c.Retain {
			return s.retainedGrowth(&c.Message)[keyed.Memory]
		}
	}
	return bytes
}

func (s *state) mqttMemory(v *vhost) uint64 {
	return s.mqttSessions.Usage(v.number)[keyed.Memory] + s.retained.Usage(v.number)[keyed.Memory]
}
