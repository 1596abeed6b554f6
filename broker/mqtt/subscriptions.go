package mqtt

import (
	"slices"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// subscriptions mirrors those of the replicated session. The zero value is empty.
type subscriptions struct{ current, former fsm.MQTTSubscriptions }

func (s *subscriptions) has(filter string) bool {
	_, found := s.current.Find(filter)
	return found
}

// match calls found for each subscription that a delivery with a valid topic is for. It reports whether
// that includes former ones, which count if no current one would have put it into its queue.
func (s *subscriptions) match(d *delivery, name string, found func(*fsm.MQTTSubscription)) (former bool) {
	if !d.isOwn() {
		at, has := s.current.Find(d.consumer)
		if _, filter := topic.Split(d.consumer); has && topic.Match(filter, name) {
			found(&s.current[at])
		}
		return false
	}
	explained := false
	s.current.Match(name, &d.budget, func(x *fsm.MQTTSubscription) {
		explained = explained || x.QoS >= d.queue
		found(x)
	})
	if explained {
		return false
	}
	s.former.Match(name, &d.budget, func(x *fsm.MQTTSubscription) {
		former = true
		found(x)
	})
	if !former && len(s.former) >= fsm.MaxFormerMQTTSubscriptions {
		former = true
		found(&fsm.MQTTSubscription{QoS: 1})
	}
	return former
}

// topicOf returns the topic of a message's routing key, unless only a key in CC or BCC matches.
func (s *subscriptions) topicOf(d *delivery) (string, *mqtt.Error) {
	keys, found := fsm.RoutingKeysInHeaders(d.Properties), false
	if len(keys) > 0 {
		keys = slices.Insert(keys, 0, d.RoutingKey)
	}
	for _, key := range keys {
		if name := topic.FromKey(key); topic.Valid(name) {
			s.match(d, name, func(x *fsm.MQTTSubscription) { found = found || x.Filter != "" })
			if found {
				return name, nil
			}
		}
	}
	if name := topic.FromKey(d.RoutingKey); topic.Valid(name) {
		return name, nil
	}
	return "", mqtt.Errorf(mqtt.InvalidTopic, "routing key %q is no valid topic", d.RoutingKey)
}
