package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// MQTTSessionInfo describes an MQTT session. Callers must not modify its slices.
type MQTTSessionInfo struct {
	Client        string
	User          string  // of its last connection
	Owner         Session // zero unless a client is connected
	Resumed       bool    // the session existed before its last connection
	Since, Ends   int64   // when that connection began or ended, and when the session expires, or 0; Unix ms
	Expiry        uint32  // seconds
	WillTopic     string  // "" without a will
	Subscriptions []MQTTSubscription

	Queue          string // "" if the session has none
	Messages, Last uint64 // in both its queues, and the highest sequence in that one

	// From LevelMQTTQueues:
	QoS0Queue                        string
	QoS0Last, QoS0Bytes, QoS0Dropped uint64             // its highest sequence, its bound, and the messages that it has dropped
	Restored                         uint64             // the first sequence of Queue after a restore, or 0
	Former                           []MQTTSubscription // have ended, but may have messages waiting

	// Unfinished QoS 2 exchanges, ascending; only Machine.MQTTSession sets them.
	Inbound  []uint64 // packet IDs of publishes
	Sent     []uint64 // sequences of deliveries whose messages are still queued
	Received []uint64 // sequences of the other deliveries
}

// RetainedMessage is the last retained MQTT message of a topic. Callers must not modify its slices.
type RetainedMessage = retained.Message

func (s *state) mqttSessionInfo(m *mqttsession.Session) MQTTSessionInfo {
	info := MQTTSessionInfo{Client: m.Client, User: m.User, Owner: m.Owner(), Resumed: m.Resumed, Since: m.Since, Ends: m.Ends(),
		Expiry: m.Expiry, WillTopic: m.Will.Topic, Subscriptions: m.Subscriptions}
	if q := s.queues[m.Queue]; q != nil {
		info.Queue, info.Messages, info.Last = q.name, q.messages.Len(), q.messages.Last()
		info.Former = q.formerInUse(m).Subscriptions
		if second := q.qos0; second != nil {
			info.Messages, info.Restored = info.Messages+second.messages.Len(), q.mqtt.Restored
			info.QoS0Queue, info.QoS0Last = second.name, second.messages.Last()
			info.QoS0Bytes, info.QoS0Dropped = second.mqtt.Limit, second.mqtt.Dropped
		}
	}
	return info
}

// MQTTSession returns the session of a client ID.
func (m *Machine) MQTTSession(vhost uint64, client string) (info MQTTSessionInfo, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	session := stateOf(m).mqttSessions.Get(vhost, client)
	if session == nil {
		return info, false
	}
	info = stateOf(m).mqttSessionInfo(session)
	info.Inbound = session.Inbound.List()
	if q := stateOf(m).queues[session.Queue]; q != nil {
		for _, n := range session.Outbound.List() {
			if next, ok := q.messages.Next(n); ok && next == n {
				info.Sent = append(info.Sent, n)
			} else {
				info.Received = append(info.Received, n)
			}
		}
	}
	return info, true
}

// RetainedMessage returns the retained message of a topic.
func (m *Machine) RetainedMessage(vhost uint64, topic string) (_ RetainedMessage, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if message := stateOf(m).retained.Get(vhost, topic); message != nil {
		return *message, true
	}
	return RetainedMessage{}, false
}

// MQTTSessions lists the sessions of a vhost by client ID.
func (m *Machine) MQTTSessions(vhost uint64, keep NameFilter) Listing[MQTTSessionInfo] {
	return listKeyed(m, func() *keyed.Table[mqttsession.Session] { return &stateOf(m).mqttSessions.Table }, vhost, keep,
		func(r *keyed.Row[mqttsession.Session]) MQTTSessionInfo { return stateOf(m).mqttSessionInfo(&r.Value) })
}

// RetainedMessages lists the retained messages of a vhost by topic.
func (m *Machine) RetainedMessages(vhost uint64, keep NameFilter) Listing[RetainedMessage] {
	return listKeyed(m, func() *keyed.Table[RetainedMessage] { return &stateOf(m).retained.Table }, vhost, keep,
		func(r *keyed.Row[RetainedMessage]) RetainedMessage { return r.Value })
}

func listKeyed[T, Row any](m *Machine, table func() *keyed.Table[T], vhost uint64, keep NameFilter,
	describe func(*keyed.Row[T]) Row) Listing[Row] {
	m.mu.RLock()
	view := table().WithPrefix(vhost, "")
	m.mu.RUnlock()
	if keep != nil {
		view = view.Where(func(r *keyed.Row[T]) bool { return keep(r.Name) })
	}
	return viewListing[keyed.Row[T], Row]{view, describe, m}
}

// DueMQTT returns the commands for up to limit sessions and as many retained messages of a vhost that
// are due at now, and the vhost's Deadlines.MQTT.
func (m *Machine) DueMQTT(vhost uint64, now int64, limit int) (commands []Command, next int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if stateOf(m).pending != nil { // the commands would be refused, and a new leadership follows the restore
		return nil, 0
	}
	for r := range stateOf(m).mqttSessions.Due(vhost, now, limit) {
		commands = append(commands, DeleteMQTTSession{Vhost: vhost, Client: r.Name, IfDue: true})
	}
	for r := range stateOf(m).retained.Due(vhost, now, limit) {
		commands = append(commands, DeleteRetained{Vhost: vhost, Topic: r.Name, IfDue: true})
	}
	return commands, stateOf(m).mqttDue(vhost)
}

// SendsRetained reports whether c would enqueue a message now.
func (m *Machine) SendsRetained(vhost uint64, c SubscribeMQTT) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(stateOf(m).retainedFor(vhost, &changeOf(c).Filters[0]).list) > 0
}

// MQTTQueues returns the names of an MQTT queue and of its second one for QoS 0, given either of them.
// For any other queue, it returns that name and "".
func (m *Machine) MQTTQueues(vhost uint64, name string) (parent, qos0 string) {
	if !strings.HasPrefix(name, mqtt.QueuePrefix) {
		return name, ""
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil && v.queues[name] != nil {
		if q := v.queues[name]; q.forQoS0 {
			return stateOf(m).queues[q.mqtt.Parent].name, name
		} else if q.qos0 != nil {
			return name, q.qos0.name
		}
	}
	return name, ""
}

// lastInOtherQueue returns Message.OtherLast for the messages of q.
func (s *state) lastInOtherQueue(q *queue) uint64 {
	parent, other := q, q.qos0
	if q.forQoS0 {
		parent = s.queues[q.mqtt.Parent]
		other = parent
	}
	if other == nil || other.messages.Len() == 0 || parent.mqtt.Filter != "" {
		return 0
	}
	return other.messages.Last()
}

// MQTTClients returns the number of connected MQTT clients in a vhost.
func (m *Machine) MQTTClients(vhost string) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhostNames[vhost]; v != nil {
		return stateOf(m).mqttSessions.Connected(v.number)
	}
	return 0
}
