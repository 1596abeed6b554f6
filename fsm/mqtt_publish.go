package fsm

import (
	"bytes"
	"cmp"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/retained"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

var transactionsMessages = regexp.MustCompile(`^(QUEUE_FULL - )the transaction's messages|the transaction's messages$`)

func (s *state) applyPublishMQTT(c *PublishMQTT) Result {
	p, id := &c.Message, uint64(c.PacketID)
	defer s.uploads.Drop(p.Session, p.Upload)
	return s.withMQTTSession(c.Owner, func(m *mqttsession.Session) (r Result) {
		if m.Inbound.Has(id) {
			return Result{Duplicate: true, Routed: 1}
		}
		if id != 0 {
			m.Inbound = m.Inbound.With([]uint64{id}, nil)
			r = s.checkMQTTSession(m, false)
		}
		whole := *p // publishing drops the upload
		if c.Retain && r.Code == OK {
			r = s.checkRetain(&whole)
		}
		switch {
		case r.Code != OK:
		case id == 0:
			r = s.applyPublish(p)
			if r.Code == QueueFull && s.featureLevel >= LevelMQTTQueues && table.IsTransient(p.Properties) {
				r.Code, r.Message = OK, "" // at QoS 0, a full queue misses the message, but it is retained
			}
		default: // a client repeats a refused message, so no queue may keep a copy
			if r = s.applyTransaction(&Transaction{Operations: []Command{p}}); r.Code == OK {
				r = r.Parts[0]
			}
			r.Message = transactionsMessages.ReplaceAllString(r.Message, "${1}the message")
		}
		if c.Retain && !r.Duplicate && (r.Code == OK || r.Routed > 0) {
			s.putRetained(&whole)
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
	s.steps.will = m.Client
	r := s.applyPublish(p)
	s.steps.will = ""
	if m.Will.Retain {
		if refusal := s.checkRetain(p); refusal.Code != OK {
			return refusal
		}
		s.putRetained(p)
	}
	return r
}

// retainedGrowth assumes the least size for an upload that has not begun.
func (s *state) retainedGrowth(p *Publish) keyed.Usage {
	name, body := mqtt.FromKey(p.RoutingKey), uint64(len(p.Body))
	if total, ok := s.uploads.Declared(p); ok {
		body = total
	} else if p.Upload != 0 {
		body = MaxInlineBody
	}
	if body == 0 {
		return keyed.Usage{}
	}
	usage := retained.UsageOf(uint64(len(name)+len(p.Properties)) + body)
	return s.retained.Growth(p.Vhost, &keyed.Row[retained.Message]{Name: name, Usage: usage})
}

// checkRetain also sets the Body of a publish with an upload.
func (s *state) checkRetain(p *Publish) Result {
	v := s.vhosts[p.Vhost]
	switch {
	case v == nil:
		return command.NoVhost(p.Vhost)
	case !isRetainable(mqtt.FromKey(p.RoutingKey), p.Properties):
		return refuse(QueueFull, "a retained message needs a valid topic")
	case s.featureLevel < LevelMQTTQueues && (p.Upload != 0 || len(p.Body) > MaxInlineBody):
		return refuse(QueueFull, "a retained message has at most %d bytes until every node is upgraded", MaxInlineBody)
	case !s.uploads.HasBody(p):
		return s.refuseIncomplete(v, p)
	}
	p.Body = s.uploads.Body(p)
	return checkMQTTGrowth(s, &s.retained.Table, v, s.retainedGrowth(p), retained.Limits, s.scale)
}

func isRetainable(topic string, properties []byte) bool {
	return mqtt.Valid(topic) && len(properties) <= maxPropertyBytes
}

// putRetained replaces a topic's retained message, or deletes it if the body is empty. A
// cancellation does neither.
func (s *state) putRetained(p *Publish) {
	if s.cancels(p.Properties) {
		return
	}
	s.steps.retained(p)
	m := retained.Message{Vhost: p.Vhost, Topic: strings.Clone(mqtt.FromKey(p.RoutingKey)),
		Properties: bytes.Clone(p.Properties), Body: p.Body, Stored: max(s.clock, 1)}
	if p.Upload == 0 { // the body is a part of the log entry
		m.Body = bytes.Clone(p.Body)
	}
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

// A queue takes no more copies of retained messages once maxRetainedBacklog bytes of them wait. Nor does
// one with a length limit that holds twice the vhost's retained messages, plus spareRetained.
const (
	maxRetainedBacklog = 128 << 20
	spareRetained      = 1024
)

// retainedMatches holds the retained messages that a subscription sends.
type retainedMatches struct {
	list     []*retained.Message
	size     msgstore.Sizes // of their copies
	compared int
}

func (m *retainedMatches) work() int {
	return len(m.list) + int(m.size.Stored/bytesPerCopy) + m.compared/topicsPerCopy
}

func addCopy(size *msgstore.Sizes, m *retained.Message) {
	size.Count, size.Bodies, size.Stored = size.Count+1, size.Bodies+uint64(len(m.Body)), size.Stored+retained.Size(m)+copyOverhead
}

func (s *state) retainedFor(vhost uint64, f *MQTTFilter) (matches retainedMatches) {
	if filter := f.Subscription.Filter; f.SendRetained && !mqtt.IsShared(filter) {
		matches.list, matches.compared = s.retained.Match(vhost, filter, s.clock)
	}
	for _, m := range matches.list {
		addCopy(&matches.size, m)
	}
	return matches
}

// enqueueRetained appends all the matches of a subscription to its session's queues, or none.
func (s *state) enqueueRetained(parent *queue, x MQTTSubscription, matches *retainedMatches) Result {
	if len(matches.list) == 0 {
		return Result{}
	}
	var sizes [2]msgstore.Sizes
	queues := []*queue{parent.qos0, parent}
	indexOf := func(m *retained.Message) int {
		if parent.qos0 != nil && (x.QoS == 0 || table.IsTransient(m.Properties)) {
			return 0
		}
		return 1
	}
	for _, m := range matches.list {
		addCopy(&sizes[indexOf(m)], m)
	}
	for i, q := range queues {
		if r := s.checkRetainedCopies(q, sizes[i]); r.Code != OK {
			return r
		}
	}
	for i, q := range queues {
		if sizes[i].Count > 0 && q.mqtt != nil {
			q.expectRetained(sizes[i])
		}
	}
	exchange := mqtt.RetainedExchange(x.QoS, x.Identifier())
	s.entry.capacityChecked = true
	for _, m := range matches.list {
		content := s.newContent(len(m.Body))
		*content = msgstore.Content{Exchange: exchange, RoutingKey: mqtt.Key(m.Topic), Properties: m.Properties, Body: m.Body,
			ID: s.messageID(s.entry.position), Transient: table.IsTransient(m.Properties)}
		s.entry.bodies.Complete(content)
		s.entry.position++
		s.steps.begin(MessagePublished, "retained, for a new subscription", parent.vhost,
			&Publish{Exchange: mqtt.Exchange, RoutingKey: content.RoutingKey, Properties: m.Properties}, m.Body)
		s.enqueueUntil(queues[indexOf(m):][:1], content, m.Expires)
		s.steps.end(Result{})
	}
	s.entry.capacityChecked = false
	s.counters.routed += matches.size.Count
	return Result{Messages: matches.size.Count}
}

// checkRetainedCopies refuses copies that do not fit into q, which may be nil if there are none.
func (s *state) checkRetainedCopies(q *queue, size msgstore.Sizes) Result {
	if size.Count == 0 {
		return Result{}
	}
	held := q.vhost.usage.messages
	if q.forQoS0 { // stalled clients may have reached the limits, so twice as much is allowed
		held = q.vhost.usage.qos0
		held = msgstore.Sizes{Count: held.Count / 2, Bodies: held.Bodies / 2, Stored: held.Stored / 2}
	}
	if limit, _, exceeded := q.vhost.exceededBy(held, size); exceeded {
		return refuse(QueueFull, "%d retained messages would exceed the %s of vhost '%s'", size.Count, limitTable[limit].name, q.vhost.name)
	}
	count, waiting := q.retainedCopies()
	if waiting > maxRetainedBacklog || q.rules.Limited() && count > 2*s.retained.Usage(q.vhost.number)[keyed.Count]+spareRetained ||
		q.mqtt == nil && !q.hasCapacity(size.Count, size.Bodies) {
		return refuse(QueueFull, "queue '%s' has no capacity for %d retained messages; receive its messages first", q.name, size.Count)
	}
	return Result{}
}

// mqttDue returns the earliest time at which a will, a session or a retained message is due, or 0.
func (s *state) mqttDue(vhost uint64) int64 {
	a, b := s.mqttSessions.NextDue(vhost), s.retained.NextDue(vhost)
	return min(cmp.Or(a, b), cmp.Or(b, a))
}
