package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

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
