package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// The event exchange is an internal topic exchange to which the leader publishes.
const (
	EventVhost    = "/"
	EventExchange = "amq.rabbitmq.event"
)

// eventExchange returns the event exchange, or nil if it does not exist.
func (s *state) eventExchange() *exchange {
	if v := s.vhostNames[EventVhost]; v != nil {
		return v.exchanges[EventExchange]
	}
	return nil
}

func (e *exchange) isEventExchange() bool {
	return e.name == EventExchange && e.vhost.name == EventVhost
}

// addEventExchange creates the event exchange if EventVhost lacks it and the feature level allows
// it. Its name is reserved, so no client's exchange can be in the way.
func (s *state) addEventExchange() {
	if v := s.vhostNames[EventVhost]; v != nil && s.featureLevel >= feature.Events && s.eventExchange() == nil {
		s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: EventExchange, kind: route.Topic,
			durable: true, internal: true})
	}
}

func (s *state) applyPublishEvent(c *PublishEvent) Result {
	e := s.eventExchange()
	if e == nil {
		return refuse(NotFound, "no exchange '%s' in vhost '%s'", EventExchange, EventVhost)
	}
	p := &Publish{Vhost: e.vhost.number, Exchange: EventExchange, RoutingKey: c.RoutingKey, Properties: c.Properties}
	s.steps.begin(MessagePublished, "", e.vhost, p, nil)
	routed, _, _ := s.storeRouted(e, p, s.route(e, p.RoutingKey, p.Properties, fromPublisher), nil)
	s.steps.end(Result{})
	return Result{Routed: routed}
}

// Apply records what it changes, so that the leader can publish events for indirect changes too and
// none for requests without effect. The record is not replicated state: it never affects a result
// or the hash, and its order within one command may differ between nodes.

// maxChanges limits the changes recorded for one entry.
const maxChanges = 1 << 17

// Events describes the events that one log entry causes.
type Events struct {
	Wanted  EventSet // the kinds that a binding of the event exchange matches after the entry
	Changes []Change // only of kinds that were wanted when they happened
	Omitted int      // number of further changes that exceeded the limit for one entry
}

// Change describes the creation, modification or deletion of an object. It holds no password hash
// and no parameter value. Fields that do not concern its Kind are zero.
type Change struct {
	Kind    EventKind
	Command int    // index in Applied.Results
	Vhost   string // "" for a user or a global parameter
	Name    string // of the object; for a permission, of its user

	Queue           *QueueInfo
	Quorum          bool // Queue is a quorum queue
	Exchange        *ExchangeInfo
	Binding         *BindingInfo
	Policy          *PolicyInfo
	Permission      *PermissionInfo
	TopicPermission *TopicPermissionInfo
	Limits          *Limits
	Settings        *VhostSettings
	Tags            []string // of a user
	Component       string   // of a parameter
}

// recorder collects the changes of the current entry that a binding of the event exchange matches.
type recorder struct {
	interest eventInterest
	entry    Events
	command  int // index of the current command
}

// record adds a change to the entry's record and returns it, so that the caller can add details
// before it records another. It returns nil if the change is not recorded.
func (r *recorder) record(kind EventKind, vhost, name string) *Change {
	events := &r.entry
	switch {
	case !r.interest.wanted.Has(kind):
		return nil
	case len(events.Changes) == maxChanges:
		events.Omitted++
		return nil
	}
	events.Changes = append(events.Changes, Change{Kind: kind, Command: r.command, Vhost: vhost, Name: name})
	return &events.Changes[len(events.Changes)-1]
}

// recorded returns the record of the entry that was just applied.
func (r *recorder) recorded() Events {
	events := r.entry
	events.Wanted = r.interest.wanted
	return events
}

func (r *recorder) recordQueue(kind EventKind, q *queue) {
	if q.isDelayQueue() {
		return
	}
	if c := r.record(kind, q.vhost.name, q.name); c != nil {
		c.Queue, c.Quorum = new(q.info()), q.alwaysPersistent && q.stream == nil
	}
}

func (r *recorder) recordExchange(kind EventKind, e *exchange) {
	if c := r.record(kind, e.vhost.name, e.name); c != nil {
		c.Exchange = new(e.info())
	}
}

// recordBinding must be called for every binding that is added or removed, also during a restore,
// because it maintains the interest.
func (r *recorder) recordBinding(kind EventKind, b *binding) {
	if b.source.isEventExchange() {
		delta := 1
		if kind == EventBindingDeleted {
			delta = -1
		}
		r.interest.count(b.key, delta)
	}
	if c := r.record(kind, b.source.vhost.name, ""); c != nil {
		c.Binding = new(b.info())
	}
}

// recordPolicy records that a policy was replaced. before is nil for a new policy, and after for a
// deleted one.
func (r *recorder) recordPolicy(before, after *policy.Policy) {
	switch info := cmp.Or(after, before).Info(); {
	case after != nil:
		if c := r.record(EventPolicySet, info.Vhost, info.Name); c != nil {
			c.Policy = new(info)
		}
	case before.IsOperator():
		r.record(EventOperatorPolicyCleared, info.Vhost, info.Name)
	default:
		r.record(EventPolicyCleared, info.Vhost, info.Name)
	}
}

func (r *recorder) recordParameter(kind EventKind, vhost string, key parameters.Key) {
	if c := r.record(kind, vhost, key.Name); c != nil {
		c.Component = key.Component
	}
}

func (r *recorder) recordVhost(kind EventKind, v *vhost) {
	if c := r.record(kind, v.name, v.name); c != nil {
		c.Settings = new(v.settings)
	}
}

// recordVhostDeleted also records the end of the vhost's policies and limits, which are not removed
// one by one.
func (r *recorder) recordVhostDeleted(v *vhost) {
	for _, p := range v.policies.All() {
		r.recordPolicy(p, nil)
	}
	r.recordVhostLimits(v, resourceLimits{})
	r.record(EventVhostDeleted, v.name, v.name)
}

// recordVhostLimits records that the limits of v are about to be replaced.
func (r *recorder) recordVhostLimits(v *vhost, limits resourceLimits) {
	if limits == v.limits {
		return
	}
	kind := EventVhostLimitsSet
	if limits == (resourceLimits{}) {
		kind = EventVhostLimitsCleared
	}
	if c := r.record(kind, v.name, "limits"); c != nil {
		c.Limits = new(limits.toLimits())
	}
}

// recordUser records that a user was created or replaced. before is nil for a new user.
func (r *recorder) recordUser(before, after *UserInfo) {
	switch {
	case before == nil:
		r.record(EventUserCreated, "", after.Name)
	case before.Hash == after.Hash:
	case after.Hash == "":
		r.record(EventPasswordCleared, "", after.Name)
	default:
		r.record(EventPasswordChanged, "", after.Name)
	}
	if before == nil || !slices.Equal(before.Tags, after.Tags) {
		if c := r.record(EventUserTagsSet, "", after.Name); c != nil {
			c.Tags = after.Tags
		}
	}
}

func (r *recorder) recordAccess(a access.Change) {
	kind := func(created, deleted EventKind) EventKind {
		if a.Deleted {
			return deleted
		}
		return created
	}
	switch {
	case a.Permission != nil:
		if c := r.record(kind(EventPermissionCreated, EventPermissionDeleted), a.Permission.Vhost, a.User); c != nil {
			c.Permission = a.Permission
		}
	case a.TopicPermission != nil:
		if c := r.record(kind(EventTopicPermissionCreated, EventTopicPermissionDeleted), a.TopicPermission.Vhost, a.User); c != nil {
			c.TopicPermission = a.TopicPermission
		}
	case a.Deleted:
		r.record(EventUserDeleted, "", a.User)
	default:
		r.recordUser(a.Before, a.After)
	}
}

// EventKind is the type of an event. Its values are not stored or sent.
type EventKind uint8

// The kinds of events. The state machine reports those before EventConnectionCreated as a Change.
const (
	EventQueueCreated EventKind = iota
	EventQueueDeleted
	EventExchangeCreated
	EventExchangeDeleted
	EventBindingCreated
	EventBindingDeleted
	EventPolicySet
	EventPolicyCleared
	EventOperatorPolicyCleared
	EventParameterSet
	EventParameterCleared
	EventVhostCreated
	EventVhostUpdated
	EventVhostDeleted
	EventVhostLimitsSet
	EventVhostLimitsCleared
	EventUserCreated
	EventUserDeleted
	EventPasswordChanged
	EventPasswordCleared
	EventUserTagsSet
	EventPermissionCreated
	EventPermissionDeleted
	EventTopicPermissionCreated
	EventTopicPermissionDeleted
	EventConnectionCreated
	EventConnectionClosed
	EventChannelCreated
	EventChannelClosed
	EventConsumerCreated
	EventConsumerDeleted
	EventLoginSucceeded
	EventLoginFailed
	EventAlarmSet
	EventAlarmCleared
	eventKinds
)

var eventKeys = [eventKinds]string{
	EventQueueCreated:           "queue.created",
	EventQueueDeleted:           "queue.deleted",
	EventExchangeCreated:        "exchange.created",
	EventExchangeDeleted:        "exchange.deleted",
	EventBindingCreated:         "binding.created",
	EventBindingDeleted:         "binding.deleted",
	EventPolicySet:              "policy.set",
	EventPolicyCleared:          "policy.cleared",
	EventOperatorPolicyCleared:  "operator.policy.cleared",
	EventParameterSet:           "parameter.set",
	EventParameterCleared:       "parameter.cleared",
	EventVhostCreated:           "vhost.created",
	EventVhostUpdated:           "vhost.updated",
	EventVhostDeleted:           "vhost.deleted",
	EventVhostLimitsSet:         "vhost.limits.set",
	EventVhostLimitsCleared:     "vhost.limits.cleared",
	EventUserCreated:            "user.created",
	EventUserDeleted:            "user.deleted",
	EventPasswordChanged:        "user.password.changed",
	EventPasswordCleared:        "user.password.cleared",
	EventUserTagsSet:            "user.tags.set",
	EventPermissionCreated:      "permission.created",
	EventPermissionDeleted:      "permission.deleted",
	EventTopicPermissionCreated: "topic.permission.created",
	EventTopicPermissionDeleted: "topic.permission.deleted",
	EventConnectionCreated:      "connection.created",
	EventConnectionClosed:       "connection.closed",
	EventChannelCreated:         "channel.created",
	EventChannelClosed:          "channel.closed",
	EventConsumerCreated:        "consumer.created",
	EventConsumerDeleted:        "consumer.deleted",
	EventLoginSucceeded:         "user.authentication.success",
	EventLoginFailed:            "user.authentication.failure",
	EventAlarmSet:               "alarm.set",
	EventAlarmCleared:           "alarm.cleared",
}

// String returns the routing key of events of this kind.
func (k EventKind) String() string { return eventKeys[k] }

// EventSet is a set of event kinds, with one bit for each.
type EventSet uint64

// Has reports whether the set contains k.
func (s EventSet) Has(k EventKind) bool { return s&(1<<k) != 0 }

// eventInterest indexes the bindings of the event exchange by the kinds that they match.
type eventInterest struct {
	bindings [eventKinds]int
	wanted   EventSet // the kinds with at least one binding
}

// count adds delta to the count of each kind that a binding key matches.
func (i *eventInterest) count(key string, delta int) {
	var m route.Matcher[*binding]
	root := new(route.TopicNode[*binding])
	leaf := root.Add(new(binding), key)
	i.wanted = 0
	for kind := range eventKinds {
		if slices.Contains(m.MatchTopic(root, kind.String()), leaf) {
			i.bindings[kind] += delta
		}
		if i.bindings[kind] > 0 {
			i.wanted |= 1 << kind
		}
	}
}
