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
	routed, _, _ := s.routeAndEnqueue(e, p, nil)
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

// record adds a change to the entry's record and returns it, so that the caller can add details
// before it records another. It returns nil if the change is not recorded.
func (s *state) record(kind EventKind, vhost, name string) *Change {
	events := &s.entry.events
	switch {
	case !s.interest.wanted.Has(kind):
		return nil
	case len(events.Changes) == maxChanges:
		events.Omitted++
		return nil
	}
	events.Changes = append(events.Changes, Change{Kind: kind, Command: s.entry.command, Vhost: vhost, Name: name})
	return &events.Changes[len(events.Changes)-1]
}

// events returns the record of the entry that was just applied.
func (s *state) events() Events {
	events := s.entry.events
	events.Wanted = s.interest.wanted
	return events
}

func (s *state) recordQueue(kind EventKind, q *queue) {
	if q.isDelayQueue() {
		return
	}
	if c := s.record(kind, q.vhost.name, q.name); c != nil {
		c.Queue, c.Quorum = new(q.info()), q.alwaysPersistent && q.stream == nil
	}
}

func (s *state) recordExchange(kind EventKind, e *exchange) {
	if c := s.record(kind, e.vhost.name, e.name); c != nil {
		c.Exchange = new(e.info())
	}
}

// recordBinding must be called for every binding that is added or removed, also during a restore,
// because it maintains state.interest.
func (s *state) recordBinding(kind EventKind, b *binding) {
	if b.source.isEventExchange() {
		delta := 1
		if kind == EventBindingDeleted {
			delta = -1
		}
		s.interest.count(b.key, delta)
	}
	if c := s.record(kind, b.source.vhost.name, ""); c != nil {
		c.Binding = new(b.info())
	}
}

// recordPolicy records that a policy was replaced. before is nil for a new policy, and after for a
// deleted one.
func (s *state) recordPolicy(before, after *policy.Policy) {
	switch info := cmp.Or(after, before).Info(); {
	case after != nil:
		if c := s.record(EventPolicySet, info.Vhost, info.Name); c != nil {
			c.Policy = new(info)
		}
	case before.IsOperator():
		s.record(EventOperatorPolicyCleared, info.Vhost, info.Name)
	default:
		s.record(EventPolicyCleared, info.Vhost, info.Name)
	}
}

func (s *state) recordParameter(kind EventKind, key parameters.Key) {
	vhost, _ := s.vhostName(key.Vhost)
	if c := s.record(kind, vhost, key.Name); c != nil {
		c.Component = key.Component
	}
}

func (s *state) recordVhost(kind EventKind, v *vhost) {
	if c := s.record(kind, v.name, v.name); c != nil {
		c.Settings = new(v.settings)
	}
}

// recordVhostDeleted also records the end of the vhost's policies and limits, which are not removed
// one by one.
func (s *state) recordVhostDeleted(v *vhost) {
	for _, p := range v.policies.All() {
		s.recordPolicy(p, nil)
	}
	s.recordVhostLimits(v, resourceLimits{})
	s.record(EventVhostDeleted, v.name, v.name)
}

// recordVhostLimits records that the limits of v are about to be replaced.
func (s *state) recordVhostLimits(v *vhost, limits resourceLimits) {
	if limits == v.limits {
		return
	}
	kind := EventVhostLimitsSet
	if limits == (resourceLimits{}) {
		kind = EventVhostLimitsCleared
	}
	if c := s.record(kind, v.name, "limits"); c != nil {
		c.Limits = new(limits.toLimits())
	}
}

// recordUser records that a user was created or replaced. before is nil for a new user.
func (s *state) recordUser(before, after *UserInfo) {
	switch {
	case before == nil:
		s.record(EventUserCreated, "", after.Name)
	case before.Hash == after.Hash:
	case after.Hash == "":
		s.record(EventPasswordCleared, "", after.Name)
	default:
		s.record(EventPasswordChanged, "", after.Name)
	}
	if before == nil || !slices.Equal(before.Tags, after.Tags) {
		if c := s.record(EventUserTagsSet, "", after.Name); c != nil {
			c.Tags = after.Tags
		}
	}
}

func (s *state) recordAccess(a access.Change) {
	kind := func(created, deleted EventKind) EventKind {
		if a.Deleted {
			return deleted
		}
		return created
	}
	switch {
	case a.Permission != nil:
		if c := s.record(kind(EventPermissionCreated, EventPermissionDeleted), a.Permission.Vhost, a.User); c != nil {
			c.Permission = a.Permission
		}
	case a.TopicPermission != nil:
		if c := s.record(kind(EventTopicPermissionCreated, EventTopicPermissionDeleted), a.TopicPermission.Vhost, a.User); c != nil {
			c.TopicPermission = a.TopicPermission
		}
	case a.Deleted:
		s.record(EventUserDeleted, "", a.User)
	default:
		s.recordUser(a.Before, a.After)
	}
}
