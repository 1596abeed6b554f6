package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	// MaxMQTTSubscriptions limits the shared subscriptions of a session, because one command resumes or
	// ends them all. Below LevelMQTTQueues, it limits all its subscriptions.
	MaxMQTTSubscriptions = mqttsession.MaxChained
	// MaxFormerMQTTSubscriptions limits MQTTSessionInfo.Former. A list of this length may be incomplete.
	MaxFormerMQTTSubscriptions = mqttsession.MaxFormer
	// MaxMQTTMatchSteps is the budget of MQTTSubscriptions.Match for one message and session.
	MaxMQTTMatchSteps = 1 << 14
	// maxChangeWork is the Cost.Work after which a ChangeSubscriptions takes no further filter.
	maxChangeWork = 65_536
)

// MQTTSubscriptions is a sorted list of subscriptions.
type MQTTSubscriptions = mqttsession.Subscriptions

// changeOf returns the ChangeSubscriptions that a command is or stands for, or nil.
func changeOf(c Command) *ChangeSubscriptions {
	switch c := c.(type) {
	case SubscribeMQTT:
		return &ChangeSubscriptions{Owner: c.Owner, Filters: []MQTTFilter{{Subscription: c.Subscription, SendRetained: c.SendRetained}}}
	case UnsubscribeMQTT:
		return &ChangeSubscriptions{Owner: c.Owner, Unsubscribe: true, Filters: []MQTTFilter{{Subscription: MQTTSubscription{Filter: c.Filter}}}}
	case ChangeSubscriptions:
		return &c
	}
	return nil
}

func (s *state) applyOneChange(c *ChangeSubscriptions) Result {
	r := s.applyChangeSubscriptions(c)
	if r.Code != OK {
		return r
	}
	return r.Parts[0]
}

func (s *state) applyChangeSubscriptions(c *ChangeSubscriptions) Result {
	return s.withMQTTSession(c.Owner, func(m *mqttsession.Session) (r Result) {
		change := s.subscribe
		if c.Unsubscribe {
			change = s.unsubscribe
		}
		parts, ended := change(m, c.Filters)
		s.limitQoS0(s.queues[m.Queue], c.QoS0Bytes)
		for _, f := range c.Filters[:len(parts)] {
			if _, has := m.Subscriptions.Find(f.Subscription.Filter); has && mqtt.IsShared(f.Subscription.Filter) {
				s.limitQoS0(s.sharedQueue(m.Vhost, f.Subscription.Filter), c.QoS0Bytes)
			}
		}
		return Result{Parts: parts, Messages: s.updateFormer(m, ended)}
	})
}

func (s *state) limitQoS0(parent *queue, bytes uint64) {
	if bytes != 0 && parent != nil && parent.qos0 != nil {
		parent.qos0.mqtt.Limit = bytes
		s.touch(parent.qos0)
	}
}

// subscribe adds the first filters to m. It returns their results, and the replaced subscriptions.
func (s *state) subscribe(m *mqttsession.Session, filters []MQTTFilter) (parts []Result, ended []MQTTSubscription) {
	var added []MQTTSubscription
	var unused []MQTTSubscription // bound, but refused
	var memory uint64             // of the new filters
	work, shared := 0, len(m.Subscriptions.Shared())
	for i := 0; i < len(filters) && work < maxChangeWork; i++ {
		x, needed := filters[i].Subscription, uint64(0)
		if _, exists := m.Subscriptions.Find(x.Filter); !exists {
			needed = memory + mqttsession.SubscriptionMemory(x.Filter)
		}
		r := s.checkSubscription(m, x, needed, shared)
		if r.Code == OK {
			r = s.bindSubscription(m, x.Filter)
		}
		if r.Code == OK { // only an existing queue shows its policy's limits
			matches := s.retainedFor(m.Vhost, &filters[i])
			work += subscriptionWork(x.Filter) + matches.work()
			if r = s.enqueueRetained(s.queues[m.Queue], x, &matches); r.Code != OK {
				unused = append(unused, x)
			}
		}
		if r.Code == OK {
			added, memory = append(added, x), max(memory, needed)
			if needed > 0 && mqtt.IsShared(x.Filter) {
				shared++
			}
		}
		parts = append(parts, r)
	}
	ended = m.Subscribe(added)
	s.unbindSubscriptions(m, unused)
	return parts, ended
}

// checkSubscription refuses a subscription with which a session needs that much more memory, and which
// follows that many shared ones.
func (s *state) checkSubscription(m *mqttsession.Session, x MQTTSubscription, memory uint64, shared int) Result {
	switch {
	case x.Filter == "":
		return refuse(AccessRefused, "the subscription is not permitted")
	case !mqttsession.ValidSubscription(x):
		return refuse(PreconditionFailed, "the subscription is invalid")
	case memory > 0 && len(m.Subscriptions) >= MaxMQTTSubscriptions && s.featureLevel < LevelMQTTQueues:
		return refuse(QueueFull, "a session has at most %d subscriptions until every node is upgraded", MaxMQTTSubscriptions)
	case memory > 0 && shared >= MaxMQTTSubscriptions && mqtt.IsShared(x.Filter) && s.featureLevel >= LevelMQTTQueues:
		return refuse(QueueFull, "a session has at most %d shared subscriptions", MaxMQTTSubscriptions)
	}
	return checkMQTTGrowth(s, &s.mqttSessions.Table, s.vhosts[m.Vhost], keyed.Usage{keyed.Memory: memory},
		mqttsession.Limits, s.scale)
}

// unsubscribe removes filters from m. It returns their results, and their subscriptions.
func (s *state) unsubscribe(m *mqttsession.Session, filters []MQTTFilter) (parts []Result, ended []MQTTSubscription) {
	texts := make([]string, len(filters))
	for i := range filters {
		texts[i] = filters[i].Subscription.Filter
	}
	ended = m.Unsubscribe(texts)
	s.mqttSessions.Put(m.Row())
	s.unbindSubscriptions(m, ended)
	for _, x := range ended {
		s.leaveShared(m, x.Filter, m.Expiry, removal.SessionEnded)
	}
	return make([]Result, len(filters)), ended
}

// updateFormer forgets the former subscriptions once their messages are gone, and returns how many
// remain. It then adds those that have just ended, if messages are waiting.
func (s *state) updateFormer(m *mqttsession.Session, ended []MQTTSubscription) (kept uint64) {
	parent := s.queues[m.Queue]
	if parent == nil || parent.mqtt == nil {
		return 0
	}
	next := parent.formerInUse(m)
	kept = uint64(len(next.Subscriptions))
	var last [2]uint64
	for i, q := range [...]*queue{parent.qos0, parent} {
		if q != nil && q.messages.Len() > 0 {
			last[i] = q.messages.Last()
		}
	}
	if len(ended) > 0 && last != [2]uint64{} {
		next.Subscriptions, next.UpTo = next.Subscriptions.WithFormer(ended, m.Subscriptions), last
	}
	m.SetFormer(next)
	return kept
}

// formerInUse returns the former subscriptions of the session that owns q, unless their messages are gone.
func (q *queue) formerInUse(m *mqttsession.Session) mqttsession.Former {
	former := m.Former()
	for i, q := range [...]*queue{q.qos0, q} {
		if q == nil || len(former.Subscriptions) == 0 {
			continue
		}
		if first, waits := q.messages.First(); waits && first <= former.UpTo[i] {
			return former
		}
	}
	return mqttsession.Former{}
}

// subscriptionTopology returns the queue and the binding of a subscription.
func subscriptionTopology(m *mqttsession.Session, filter string) (PutQueue, PutBinding) {
	q := PutQueue{Vhost: m.Vhost, Name: mqtt.Queue(m.Client, filter), Durable: true, Arguments: sessionQueueArguments}
	if mqtt.IsShared(filter) {
		q.Arguments = sharedQueueArguments
	}
	return q, PutBinding{Vhost: m.Vhost, Source: mqtt.Exchange, Kind: ToQueue, Destination: q.Name, Key: mqtt.BindingKey(filter)}
}

// bindSubscription creates what a subscription lacks of its queue and binding. After a refusal, it has
// created neither.
func (s *state) bindSubscription(m *mqttsession.Session, filter string) Result {
	v, shared := s.vhosts[m.Vhost], mqtt.IsShared(filter)
	declaration, binding := subscriptionTopology(m, filter)
	switch q := v.queues[declaration.Name]; {
	case shared:
	case m.Queue != 0 && s.queues[m.Queue] == nil:
		return noQueue(v, declaration.Name)
	case m.Queue != 0:
		return s.applyPutBinding(&binding)
	case q != nil && !q.exclusive && q.messages.Len() == 0: // imported definitions have the queues, but no sessions
		s.deleteQueue(q, removal.Deleted)
	}
	declared := s.applyPutQueue(&declaration)
	if declared.Code != OK {
		return declared
	}
	r := s.applyPutBinding(&binding)
	if r.Code != OK && declared.Created {
		s.deleteQueue(s.queues[declared.Queue], removal.Deleted)
	} else if r.Code == OK {
		q := s.queues[declared.Queue]
		s.addQoS0Queue(q, filter, s.clock)
		if !shared {
			m.Queue = q.number
		} else if !q.hasMQTTMessages() {
			s.awaitMember(q, 0)
		}
	}
	return r
}

// unbindSubscriptions deletes the bindings of subscriptions, unless the session needs them.
func (s *state) unbindSubscriptions(m *mqttsession.Session, list []MQTTSubscription) {
	for _, x := range m.Unbound(list) {
		_, b := subscriptionTopology(m, x.Filter)
		s.applyDeleteBinding((*DeleteBinding)(&b))
	}
}

// leaveShared ends a shared subscription that m has left, unless it has other members. Its messages, if
// there are any, wait at least that many seconds for a new member, whichever member leaves last.
// Without such a wait, they are removed for why.
func (s *state) leaveShared(m *mqttsession.Session, filter string, seconds uint32, why removal.Reason) {
	if !mqtt.IsShared(filter) {
		return
	}
	var period uint64
	q := s.sharedQueue(m.Vhost, filter)
	if q != nil && q.mqtt != nil {
		if q.hasMQTTMessages() {
			period = max(q.mqtt.Limit, min(uint64(seconds)*1000, table.MaxExpiration))
			if s.clock < q.hold.End() { // any period lasts until the hold ends
				period = max(period, 1)
			}
		}
		s.awaitMember(q, period)
		if period > 0 && seconds > 0 {
			s.renewLease(q)
		}
	}
	switch _, b := subscriptionTopology(m, filter); {
	case s.mqttSessions.Members(m.Vhost, filter) > 0:
	case period > 0:
		s.applyDeleteBinding((*DeleteBinding)(&b))
	case q != nil && q.mqtt != nil:
		s.deleteQueue(q, why)
	default:
		s.applyDeleteQueue(&DeleteQueue{Vhost: m.Vhost, Name: b.Destination})
	}
}

// awaitMember sets how many ms the queue of a shared subscription waits for a consumer; 0 ends the wait.
// After that period, applyDeleteUnused deletes the queue unless it has an offline member.
func (s *state) awaitMember(q *queue, period uint64) {
	if q.mqtt != nil && q.mqtt.Limit != period {
		q.mqtt.Limit = period
		s.setRules(q)
		s.touch(q)
	}
}
