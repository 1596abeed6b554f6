package fsm

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// This file gives each MQTT queue a second one for QoS 0: see mqttsession.Queue. Only the parent has
// bindings. The second queue drops its oldest messages, and counts apart from all other queues.

// DefaultMQTTQoS0Bytes bounds a queue for QoS 0 until ChangeSubscriptions sets its limit.
const DefaultMQTTQoS0Bytes = 32 << 20

// addQoS0Queue gives the queue of a subscription its second one, unless it has that. q may be nil.
func (s *state) addQoS0Queue(q *queue, filter string, created int64) {
	if s.featureLevel < LevelMQTTQueues || q == nil || q.qos0 != nil || q.stream != nil || !q.durable {
		return
	}
	if q.mqtt == nil {
		q.mqtt = &mqttsession.Queue{Number: q.number, Created: created}
		if mqtt.IsShared(filter) {
			q.mqtt.Filter = strings.Clone(filter)
			s.setRules(q)
		}
		s.touch(q)
	}
	number, name, arguments := s.nextNumber(), strings.TrimSuffix(q.name, "qos1")+"qos0", sessionQueueArguments
	if q.mqtt.Filter != "" {
		arguments = sharedQueueArguments
	}
	for n := number; q.vhost.queues[name] != nil; n++ { // the client may have no permission on that queue
		name = fmt.Sprint(mqtt.QueuePrefix, "qos0-", n)
	}
	q.qos0 = &queue{number: number, vhost: q.vhost, name: name, durable: true, arguments: arguments, created: s.clock}
	q.qos0.unusedSince = s.clock
	q.qos0.mqtt = &mqttsession.Queue{Number: number, Parent: q.number, Limit: DefaultMQTTQoS0Bytes}
	s.churn.Created++
	s.insertQueue(q.qos0)
	s.events.recordQueue(EventQueueCreated, q.qos0)
}

// addQoS0Queues migrates the sessions to LevelMQTTQueues. Their waiting messages stay where they are.
func (s *state) addQoS0Queues() {
	for _, m := range s.mqttSessions.View().Values() {
		s.addQoS0Queue(s.queues[m.Queue], "", 0)
		for _, x := range m.Subscriptions.Shared() {
			s.addQoS0Queue(s.sharedQueue(m.Vhost, x.Filter), x.Filter, 0)
		}
	}
}

func (s *state) sharedQueue(vhost uint64, filter string) *queue {
	return s.vhosts[vhost].queues[mqtt.Queue("", filter)]
}

// unpair prepares the deletion of an MQTT queue. A parent gets a new second queue when a client connects.
func (s *state) unpair(q *queue, why removal.Reason) {
	if q.qos0 != nil {
		s.deleteQueue(q.qos0, why)
	} else if q.forQoS0 {
		s.queues[q.mqtt.Parent].qos0 = nil
		q.vhost.usage.qos0Queues--
	}
}

// restrictMQTTRules replaces the rules that do not apply to an MQTT queue.
func (q *queue) restrictMQTTRules() {
	q.messages.ExemptFromTTL(Run{From: q.mqtt.OnlyRetainedFrom, To: q.mqtt.RetainedTo})
	if q.forQoS0 {
		q.rules.Limits = arguments.Limits{Length: -1, Bytes: -1}
	}
	q.rules.Delivery, q.rules.DeliverAtHeader = nil, ""
	q.rules.Expires = q.mqtt.Expires(q.rules.Expires)
}

// hasMQTTMessages reports whether q, which may be nil, or its queue for QoS 0 holds a message.
func (q *queue) hasMQTTMessages() bool {
	return q != nil && (q.messages.Len() > 0 || q.qos0.hasMQTTMessages())
}

// selectMQTTQueues completes a route. It removes the sessions that only a binding matches, and
// replaces each queue that would deliver the message at QoS 0 with its second one.
func (s *state) selectMQTTQueues(properties []byte) {
	r, transient := &s.router, table.IsTransient(properties)
	selected := r.queues[:0]
	for _, q := range r.queues {
		if q.mqtt == nil || q.forQoS0 || r.matcher.Exhausted() {
			selected = append(selected, q)
		} else if matches, reliable := s.matchSubscriptions(q); matches && reliable && !transient {
			selected = append(selected, q)
		} else if matches && q.qos0 != nil && q.qos0.visited != r.round {
			selected = append(selected, q.qos0)
		}
	}
	r.queues, r.unselected = selected, len(r.queues)-len(selected)
	clear(r.topics)
	r.topics = r.topics[:0]
}

// matchSubscriptions reports whether the routed message is for a parent's subscriptions, and whether one
// of those is above QoS 0. The first key that has any decides.
func (s *state) matchSubscriptions(q *queue) (matches, reliable bool) {
	if q.mqtt.Filter != "" {
		return true, s.mqttSessions.IsReliable(q.vhost.number, q.mqtt.Filter)
	}
	client, _ := mqtt.ClientOf(q.name)
	r, m := &s.router, s.mqttSessions.Get(q.vhost.number, client)
	if m == nil {
		return false, false
	}
	if uniform, reliable := m.Uniform(); uniform && len(r.keys) == 1 && !strings.HasPrefix(r.keys[0], "$") {
		return true, reliable
	}
	for _, key := range r.keys[len(r.topics):] {
		name := mqtt.FromKey(key)
		if !mqtt.Valid(name) {
			name = ""
		}
		r.topics = append(r.topics, name)
	}
	budget := MaxMQTTMatchSteps
	for i := 0; i < len(r.topics) && !matches && budget >= 0; i++ {
		budget--
		if r.topics[i] != "" {
			m.Subscriptions.Match(r.topics[i], &budget, func(x *MQTTSubscription) { matches, reliable = true, reliable || x.QoS > 0 })
		}
	}
	r.matcher.Steps += MaxMQTTMatchSteps - budget
	if !matches && r.topics[0] == "" || budget < 0 { // the front end rejects it, so that it can be dead-lettered
		return true, true
	}
	return matches, reliable
}

// retainedCopies returns at least the number and the stored bytes of the copies of retained messages
// in q. No limit counts or drops them.
func (q *queue) retainedCopies() (count, bytes uint64) {
	if m := q.mqtt; m != nil && m.RetainedTo != 0 {
		if first, ok := q.messages.Next(m.RetainedFrom); ok && first <= m.RetainedTo {
			return min(m.RetainedCount, m.RetainedTo-first+1, q.messages.Len()), min(m.RetainedBytes, q.messages.StoredBytes())
		}
	}
	return 0, 0
}

// expectRetained records that the next messages of q are copies of retained ones.
func (q *queue) expectRetained(size msgstore.Sizes) {
	count, bytes := q.retainedCopies()
	if count == 0 {
		q.mqtt.RetainedFrom = q.messages.NextSequence()
	}
	if count == 0 || q.mqtt.RetainedTo < q.messages.Last() {
		q.mqtt.OnlyRetainedFrom = q.messages.NextSequence()
	}
	q.mqtt.RetainedTo, q.mqtt.RetainedCount, q.mqtt.RetainedBytes = q.messages.Last()+size.Count, count+size.Count, bytes+size.Stored
	q.restrictMQTTRules()
}

// nextToDrop returns the message that a limit of q drops first.
func (q *queue) nextToDrop() (sequence uint64, ok bool) {
	sequence, ok = q.messages.NextToDrop(q.rules.DefaultLevel)
	for ok && q.mqtt != nil && (q.mqtt.Protects(sequence) || q.messages.IsClaimed(sequence)) {
		sequence, ok = q.messages.Next(max(sequence, q.mqtt.RetainedTo) + 1)
	}
	return sequence, ok
}

// qos0Share returns what one queue for QoS 0 may hold under the vhost's limits, once the total of all
// has grown from before. See mqttsession.QoS0Share.
func (v *vhost) qos0Share(before msgstore.Sizes, connected bool) msgstore.Sizes {
	share := func(k limitKind, before, now uint64) uint64 {
		return mqttsession.QoS0Share(v.limits.value(k), before, now, v.usage.qos0Queues, connected)
	}
	now := &v.usage.qos0
	return msgstore.Sizes{Count: share(limitMessages, before.Count, now.Count), Bodies: share(limitBytes, before.Bodies, now.Bodies),
		Stored: share(limitStoredBytes, before.Stored, now.Stored)}
}

// trimGrownQoS0 follows the enqueuing of a message. before is the vhost's earlier usage for QoS 0.
func (s *state) trimGrownQoS0(queues []*queue, before msgstore.Sizes) {
	v := queues[0].vhost
	if v.usage.qos0 == before {
		return
	}
	offline, connected, limit := v.qos0Share(before, false), v.qos0Share(before, true), max(maxDropped/len(queues), minDropped)
	for _, q := range queues {
		if q.forQoS0 && q.inUse {
			s.trimQoS0(q, connected, limit)
		} else if q.forQoS0 {
			s.trimQoS0(q, offline, limit)
		}
	}
}

// trimQoS0 enforces the bounds of a queue for QoS 0 that has received a message. If dropping limit
// messages is not enough, it drops the new one. The oldest body does not count towards the queue's own
// bound, so that a message of any size can pass.
func (s *state) trimQoS0(q *queue, share msgstore.Sizes, limit int) {
	m := &q.messages
	newest := m.Last()
	for ; limit >= 0 && !q.mqtt.Protects(newest); limit-- {
		count, bytes := q.retainedCopies()
		shared := m.Len() <= share.Count+count && m.Bytes() <= share.Bodies+bytes && m.StoredBytes() <= share.Stored+bytes
		if shared && m.StoredBytes()-bytes <= q.mqtt.Limit {
			return
		}
		sequence, ok := q.nextToDrop()
		if !ok || shared && m.StoredBytes()-bytes-q.mqtt.Limit <= uint64(m.BodySize(sequence)) {
			return
		}
		if limit == 0 {
			sequence = newest
		}
		s.kill(q, sequence, MaxLength, removal.MaxLength)
		q.mqtt.Dropped++
		s.counters.droppedMaxLength++
	}
}
