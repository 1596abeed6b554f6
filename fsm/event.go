package fsm

import "github.com/warrenmq/warren/fsm/internal/wire"

// The event exchange is an internal topic exchange to which the leader publishes.
const (
	EventVhost    = "/"
	EventExchange = "amq.rabbitmq.event"
)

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
	v := s.vhostNames[EventVhost]
	if v == nil || v.exchanges[EventExchange] == nil {
		return refuse(NotFound, "no exchange '%s' in vhost '%s'", EventExchange, EventVhost)
	}
	p := &Publish{Vhost: v.number, Exchange: EventExchange, RoutingKey: c.RoutingKey, Properties: c.Properties}
	routed, _, _ := s.routeAndEnqueue(v.exchanges[EventExchange], p)
	return Result{Routed: routed}
}
