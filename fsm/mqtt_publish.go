package fsm

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/keyed"
	"github.com/warrenmq/warren/fsm/internal/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/retained"
	"github.com/warrenmq/warren/fsm/internal/table"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

func (s *state) applyPublishMQTT(c *PublishMQTT) Result {
	p, id := &c.Message, uint64(c.PacketID)
	defer s.dropUpload(p.Session, p.Upload)
	return s.withMQTTSession(c.Owner, func(m *mqttsession.Session) (r Result) {
		if m.Inbound.Has(id) {
			return Result{Duplicate: true, Routed: 1}
		}
		if id != 0 {
			m.Inbound = m.Inbound.With([]uint64{id}, nil)
			r = s.checkMQTTSession(m, false)
		}
		if c.Retain && r.Code == OK {
			r = s.checkRetain(p)
		}
		switch {
		case r.Code != OK:
		case id == 0:
			r = s.applyPublish(p)
		default: // a client repeats a refused message, so no queue may keep a copy
			if r = s.applyTransaction(&Transaction{Operations: []Command{p}}); r.Code == OK {
				r = r.Parts[0]
			}
			r.Message = strings.Replace(r.Message, "the transaction's messages", "the message", 1)
		}
		if c.Retain && !r.Duplicate && (r.Code == OK || r.Routed > 0) {
			s.putRetained(p)
		}
		return r
	})
}

func willOf(m *mqttsession.Session) *Publish {
	w := &m.Will
	return &Publish{Vhost: m.Vhost, Exchange: mqtt.Exchange, RoutingKey: mqtt.Key(w.Topic), Properties: w.Properties, Body: w.Body}
}

// publishWill does as much as the limits allow, because no client can repeat a will. With mayWait,
// one that a full vhost refuses is tried again later.
func (s *state) publishWill(m *mqttsession.Session, mayWait bool) Result {
	if m.Will.Topic == "" {
		return Result{}
	}
	p := willOf(m)
	if e := s.vhosts[m.Vhost].exchanges[p.Exchange]; e != nil && mayWait {
		if later, ok := m.PostponeWill(max(s.clock, 1)); ok {
			if r := s.checkVhostBytes(e, p); r.Code != OK {
				s.mqttSessions.Put(later.Row())
				return r
			}
		}
	}
	r := s.applyPublish(p)
	if m.Will.Retain {
		if refusal := s.checkRetain(p); refusal.Code != OK {
			return refusal
		}
		s.putRetained(p)
	}
	return r
}

func (s *state) retainedGrowth(p *Publish) keyed.Usage {
	if len(p.Body) == 0 {
		return keyed.Usage{}
	}
	m := retained.Message{Topic: mqtt.FromKey(p.RoutingKey), Properties: p.Properties, Body: p.Body}
	return s.retained.Growth(p.Vhost, &keyed.Row[retained.Message]{Name: m.Topic, Usage: retained.UsageOf(&m)})
}

func (s *state) checkRetain(p *Publish) Result {
	switch v := s.vhosts[p.Vhost]; {
	case v == nil:
		return noVhost(p.Vhost)
	case p.Upload != 0 || !isRetainable(mqtt.FromKey(p.RoutingKey), p.Properties, p.Body):
		return refuse(QueueFull, "a retained message needs a valid topic and at most %d bytes", MaxInlineBody)
	default:
		return checkMQTTGrowth(s, &s.retained.Table, v, s.retainedGrowth(p), retained.Limits)
	}
}

func isRetainable(topic string, properties, body []byte) bool {
	return mqtt.Valid(topic) && len(properties) <= maxPropertyBytes && len(body) <= MaxInlineBody
}

// putRetained replaces a topic's retained message, or deletes it if the body is empty.
func (s *state) putRetained(p *Publish) {
	m := retained.Message{Vhost: p.Vhost, Topic: strings.Clone(mqtt.FromKey(p.RoutingKey)),
		Properties: bytes.Clone(p.Properties), Body: bytes.Clone(p.Body), Stored: max(s.clock, 1)}
	if len(m.Body) == 0 {
		s.retained.Delete(m.Vhost, m.Topic)
		return
	}
	if ttl, _, limited := table.Expiration(p.Properties); limited {
		m.Expires = m.Stored + ttl
		s.entry.deadlines = append(s.entry.deadlines, Deadlines{Vhost: m.Vhost, MQTT: m.Expires})
	}
	s.retained.Put(m)
}

func (s *state) applyDeleteRetained(c *DeleteRetained) Result {
	m := s.retained.Get(c.Vhost, c.Topic)
	if m == nil {
		return refuse(NotFound, "no retained message for topic '%s'", c.Topic)
	}
	if !c.IfDue || s.hasPassed(m.Expires) {
		s.retained.Delete(c.Vhost, c.Topic)
	}
	return Result{}
}

// retainedFor returns the messages that c sends, their sizes in a queue, and how many were compared.
func (s *state) retainedFor(vhost uint64, c *SubscribeMQTT) (list []*retained.Message, size msgstore.Sizes, compared int) {
	if filter := c.Subscription.Filter; c.SendRetained && !mqtt.IsShared(filter) {
		list, compared = s.retained.Match(vhost, filter, s.clock)
	}
	for _, m := range list {
		size.Count, size.Bodies, size.Stored = size.Count+1, size.Bodies+uint64(len(m.Body)), size.Stored+retained.Size(m)+copyOverhead
	}
	return list, size, compared
}

// enqueueRetained appends all the messages that c sends to the session's queue, or none.
func (s *state) enqueueRetained(session *mqttsession.Session, c *SubscribeMQTT) Result {
	list, size, _ := s.retainedFor(session.Vhost, c)
	if len(list) == 0 {
		return Result{}
	}
	q := s.queues[session.Queue]
	if !q.vhost.hasCapacity(size) || !q.hasCapacity(size.Count, size.Bodies) {
		return refuse(QueueFull, "%d retained messages would exceed a limit of queue '%s' or its vhost", len(list), q.name)
	}
	exchange := mqtt.RetainedExchange(c.Subscription.QoS, c.Subscription.ID)
	s.entry.capacityChecked = true
	for _, m := range list {
		content := s.newContent(len(m.Body))
		*content = msgstore.Content{Exchange: exchange, RoutingKey: mqtt.Key(m.Topic), Properties: m.Properties, Body: m.Body,
			ID: s.messageID(s.entry.position), Transient: table.IsTransient(m.Properties)}
		s.entry.bodies.Complete(content)
		s.entry.position++
		s.enqueueUntil([]*queue{q}, content, m.Expires)
	}
	s.entry.capacityChecked = false
	s.counters.routed += size.Count
	return Result{Messages: size.Count}
}

// mqttDue returns the earliest time at which a will, a session or a retained message is due, or 0.
func (s *state) mqttDue(vhost uint64) int64 {
	a, b := s.mqttSessions.NextDue(vhost), s.retained.NextDue(vhost)
	return min(cmp.Or(a, b), cmp.Or(b, a))
}
