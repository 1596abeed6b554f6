package mqtt

import (
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	sessionTag  = "mqtt"  // the consumer of the session's own queue; that of a shared one is its filter
	maxFilters  = 4096    // of one packet
	filterBytes = 24      // memory of a queued filter besides its text
	maxMatches  = 1 << 14 // comparisons of one message's CC and BCC keys with filters
)

// subscriptions indexes the subscriptions of a session. The zero value is empty.
type subscriptions struct {
	byFilter  map[string]fsm.MQTTSubscription
	wildcards []string // the filters that have one, except those that are shared
}

func (s *subscriptions) has(filter string) bool { return s.byFilter[filter].Filter != "" }

func (s *subscriptions) put(x fsm.MQTTSubscription) {
	if s.byFilter == nil {
		s.byFilter = map[string]fsm.MQTTSubscription{}
	}
	if !s.has(x.Filter) && topic.HasWildcard(x.Filter) && !topic.IsShared(x.Filter) {
		s.wildcards = append(s.wildcards, x.Filter)
	}
	s.byFilter[x.Filter] = x
}

func (s *subscriptions) remove(filter string) {
	delete(s.byFilter, filter)
	s.wildcards = slices.DeleteFunc(s.wildcards, func(other string) bool { return other == filter })
}

// match calls found for each of a consumer's subscriptions that matches a valid topic.
func (s *subscriptions) match(consumer, name string, found func(fsm.MQTTSubscription)) {
	if consumer != sessionTag {
		if _, filter := topic.Split(consumer); topic.Match(filter, name) {
			found(s.byFilter[consumer])
		}
		return
	}
	if x, ok := s.byFilter[name]; ok && !topic.IsShared(name) {
		found(x)
	}
	for _, filter := range s.wildcards {
		if topic.Match(filter, name) {
			found(s.byFilter[filter])
		}
	}
}

// topicOf returns the topic of a message's routing key, unless only a key in CC or BCC matches.
func (s *subscriptions) topicOf(consumer string, m *fsm.Message) (string, *mqtt.Error) {
	keys, found := fsm.RoutingKeysInHeaders(m.Properties), false
	if len(keys) > 0 {
		keys = slices.Insert(keys, 0, m.RoutingKey)
	}
	for i, key := range keys {
		if i*len(s.wildcards) > maxMatches {
			return "", mqtt.Errorf(mqtt.QuotaExceeded, "%d routing keys are too many for %d filters", len(keys), len(s.wildcards))
		}
		if name := topic.FromKey(key); topic.Valid(name) {
			if s.match(consumer, name, func(fsm.MQTTSubscription) { found = true }); found {
				return name, nil
			}
		}
	}
	if name := topic.FromKey(m.RoutingKey); topic.Valid(name) {
		return name, nil
	}
	return "", mqtt.Errorf(mqtt.InvalidTopic, "routing key %q is no valid topic", m.RoutingKey)
}

// changeSubscriptions handles SUBSCRIBE and UNSUBSCRIBE. Deliveries wait meanwhile, so that each is
// matched with the subscription that has queued it.
func (n *connection) changeSubscriptions(p *mqtt.Packet) {
	filters, ack, bytes := slices.Clone(p.Filters), mqtt.Packet{Type: mqtt.Unsuback, ID: p.ID}, 0
	change := n.unsubscribe
	if id, _ := p.Properties.Uint(mqtt.SubscriptionID); p.Type == mqtt.Subscribe {
		ack.Type, change = mqtt.Suback, func(f mqtt.Filter) (mqtt.Reason, error) { return n.subscribe(f, id) }
	}
	for _, f := range filters {
		bytes += filterBytes + len(f.Text)
	}
	n.channel.Do(bytes, func() error {
		n.pause(ack.Type == mqtt.Suback)
		text := ""
		for _, f := range filters {
			done := n.takeTurn()
			reason, err := change(f)
			done()
			if e := errorOf(err); e != nil && e.Reason != mqtt.UnspecifiedError && e.Reason != mqtt.SessionTakenOver {
				n.warn("refused MQTT subscription", e)
				reason, text = e.Reason, e.Text
			} else if err != nil {
				return err
			}
			ack.Reasons = append(ack.Reasons, reason)
		}
		n.explain(ack, text)
		n.pause(false)
		return nil
	})
}

// subscribe returns the granted QoS. Like the functions below, it runs on the only goroutine that changes
// subscriptions, and so reads them without the lock.
func (n *connection) subscribe(f mqtt.Filter, id uint32) (mqtt.Reason, error) {
	existed := n.out.subscriptions.has(f.Text)
	switch {
	case !topic.ValidFilter(f.Text):
		return 0, mqtt.Errorf(mqtt.InvalidFilter, "filter %.64q is invalid or longer than %d bytes", f.Text, topic.MaxBytes)
	case hasLineBreak(topic.Queue("", f.Text)):
		return 0, mqtt.Errorf(mqtt.InvalidFilter, "the group of a shared subscription may not have a line break")
	case !existed && len(n.out.subscriptions.byFilter) >= fsm.MaxMQTTSubscriptions:
		return 0, mqtt.Errorf(mqtt.QuotaExceeded, "a session has at most %d subscriptions", fsm.MaxMQTTSubscriptions)
	case topic.IsShared(f.Text):
		f.QoS = min(f.QoS, 1)
	}
	x := fsm.MQTTSubscription{Filter: f.Text, QoS: f.QoS, ID: id, NoLocal: f.NoLocal, RetainAsPublished: f.RetainAsPublished}
	c := fsm.SubscribeMQTT{Subscription: x, SendRetained: f.RetainHandling == 0 || f.RetainHandling == 1 && !existed}
	if _, err := n.channel.ChangeMQTT(n.Context(), frontend.MQTTCommand{Subscribe: &c}); err != nil {
		return 0, err
	}
	err := n.addSubscription(x)
	if err != nil {
		_ = n.removeSubscription(f.Text) // fails only if the connection is ending
	}
	return mqtt.Reason(f.QoS), err
}

// addSubscription starts the deliveries for a stored subscription.
func (n *connection) addSubscription(x fsm.MQTTSubscription) (err error) {
	if !n.out.subscriptions.has(x.Filter) {
		err = n.consume(x.Filter)
	}
	n.update(func() { n.out.subscriptions.put(x) })
	return err
}

// consume starts the consumer for a new filter, unless it has one.
func (n *connection) consume(filter string) error {
	c, own := broker.Consumer{Queue: topic.Queue(n.client, filter), Tag: filter}, !topic.IsShared(filter)
	if own && n.consuming {
		return nil
	} else if own {
		c.Tag = sessionTag
	}
	err := n.channel.Consume(n.Context(), c, func(string) {})
	n.consuming = n.consuming || own && err == nil
	return err
}

func (n *connection) unsubscribe(f mqtt.Filter) (mqtt.Reason, error) {
	if !n.out.subscriptions.has(f.Text) {
		return mqtt.NoSubscriptionExisted, nil
	}
	return mqtt.Success, n.removeSubscription(f.Text)
}

func (n *connection) removeSubscription(filter string) (err error) {
	if topic.IsShared(filter) {
		err = n.channel.Cancel(n.Context(), filter)
	}
	if err == nil {
		_, err = n.channel.ChangeMQTT(n.Context(), frontend.MQTTCommand{Unsubscribe: &fsm.UnsubscribeMQTT{Filter: filter}})
	}
	if err != nil { // the subscription may still exist, so its messages must not be dropped
		return mqtt.Errorf(mqtt.UnspecifiedError, "cannot unsubscribe: %v", err)
	}
	n.update(func() { n.out.subscriptions.remove(filter) })
	return nil
}
