package fsm

import "github.com/warrenmq/warren/fsm/internal/wire"

// The event exchange is an internal topic exchange to which the leader publishes.
const (
	EventVhost    = "/"
	EventExchange = "amq.rabbitmq.event"
)

// levelEvents is the feature level from which EventVhost has the event exchange.
const levelEvents = 3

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
	if v := s.vhostNames[EventVhost]; v != nil && s.featureLevel >= levelEvents && s.eventExchange() == nil {
		s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: EventExchange, kind: topic,
			durable: true, internal: true})
	}
}

// PublishEvent publishes a message without a body to the event exchange. It fails with NotFound if
// that exchange does not exist. It needs feature level 3.
type PublishEvent struct {
	RoutingKey string
	Properties []byte
}

func (PublishEvent) opcode() Opcode { return OpPublishEvent }

func (c PublishEvent) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendString(wire.AppendArray(b, 2), c.RoutingKey), c.Properties)
}

func (d *decoder) decodePublishEvent() *PublishEvent {
	d.ExpectArray(2)
	return &PublishEvent{RoutingKey: d.Str(), Properties: d.Bin()}
}

func (s *state) applyPublishEvent(c *PublishEvent) Result {
	e := s.eventExchange()
	if e == nil {
		return refuse(NotFound, "no exchange '%s' in vhost '%s'", EventExchange, EventVhost)
	}
	p := &Publish{Vhost: e.vhost.number, Exchange: EventExchange, RoutingKey: c.RoutingKey, Properties: c.Properties}
	routed, _, _ := s.routeAndEnqueue(e, p)
	return Result{Routed: routed}
}
