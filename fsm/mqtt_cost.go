package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// The work of a ChangeSubscriptions decides where it stops, so these values are frozen.
const (
	mqttSessionWork = 3 // replacing a session or a retained message in its table
	topicsPerCopy   = 4 // that are compared with a filter, by the estimate and again by apply
	bytesPerCopy    = 4 << 10
	bindingWork     = 4
	sharedQueueWork = 1024 // includes matching two names with the vhost's policies
)

func subscriptionWork(filter string) int {
	if mqtt.IsShared(filter) {
		return sharedQueueWork
	}
	return bindingWork + len(filter)/16
}

// addMQTT adds the cost of a command on MQTT sessions.
func (e *estimator) addMQTT(cost *Cost, c Command) {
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
	case SubscribeMQTT, UnsubscribeMQTT, ChangeSubscriptions:
		e.addChange(cost, changeOf(c))
	case AdvanceMQTT:
		cost.Work += int64(len(c.Received))
	}
}

func (e *estimator) addChange(cost *Cost, c *ChangeSubscriptions) {
	s, work := e.state(), 0
	m, _ := s.mqttSessions.OwnedBy(c.Owner)
	e.reroute(m.Vhost, 1)
	for i := 0; i < len(c.Filters) && work < maxChangeWork; i++ {
		filter, matches := c.Filters[i].Subscription.Filter, s.retainedFor(m.Vhost, &c.Filters[i])
		work += subscriptionWork(filter) + matches.work()
		cost.Copies, cost.CopyBytes = cost.Copies+int64(matches.size.Count), cost.CopyBytes+int64(matches.size.Stored)
		if i == 0 || mqtt.IsShared(filter) {
			queue, _ := subscriptionTopology(&m, filter)
			cost.Work += 2 * int64(e.topologyWork(queue))
		}
	}
	cost.Work += int64(work + len(m.Subscriptions)/topicsPerCopy)
}

// subscriptionGrowth returns the memory for the new filters of a session, with their bindings and queues.
func (s *state) subscriptionGrowth(m *mqttsession.Session, filters []MQTTFilter) (bytes uint64) {
	counted := map[string]bool{}
	for _, f := range filters {
		filter := f.Subscription.Filter
		if _, exists := m.Subscriptions.Find(filter); exists || filter == "" {
			continue
		}
		queue, binding := subscriptionTopology(m, filter)
		bytes += footprint.TopicBinding(binding.Key, nil).Memory()
		if s.vhosts[m.Vhost].queues[queue.Name] == nil && !counted[queue.Name] {
			bytes, counted[queue.Name] = bytes+2*footprint.Queue(queue.Name, queue.Arguments).Memory(), true
		}
	}
	return bytes
}

// mqttGrowth implements Machine.Growth for MQTT's commands.
func (s *state) mqttGrowth(c Command) (bytes uint64) {
	switch c := c.(type) {
	case ConnectMQTT:
		if c.Expiry > 0 || c.Will.Topic != "" { // otherwise it is a small part of its connection
			return s.mqttSessions.Growth(c.Vhost, s.connected(&c).Row())[keyed.Memory]
		}
	case SubscribeMQTT, ChangeSubscriptions:
		change := changeOf(c)
		if m, ok := s.mqttSessions.OwnedBy(change.Owner); ok && !change.Unsubscribe {
			return s.subscriptionGrowth(&m, change.Filters)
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
