package broker

import (
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// isForwarder reports whether the client is a shovel or a federation link, of this cluster or
// another.
func (c *Client) isForwarder() bool {
	v, _ := amqp091.Table(c.Properties).Lookup("capabilities")
	capabilities, _ := v.Table()
	v, _ = capabilities.Lookup(reserved.UnseenCapability)
	announced, _ := v.Bool()
	return announced || c.protocol().OnlyForwards()
}

// publishesForOthers reports whether the client only passes on what another broker has accepted. RabbitMQ's
// shovels announce nothing, but all have the same prefix in their connection's name.
func (c *Client) publishesForOthers() bool {
	return c.isForwarder() || strings.HasPrefix(c.Name, "Shovel ")
}

// Interrupt is Close for a channel that Warren has ended. Its deliveries use no attempt.
func (ch *Channel) Interrupt() {
	ch.interrupted.Store(true)
	ch.Close()
}

// abandonedKind returns how to requeue deliveries that the client has not settled. No application
// has seen those of a forwarder, and none has failed at those of an interrupted session or channel. Both
// use no attempt and no backoff, as far as the feature level allows.
func (ch *Channel) abandonedKind() fsm.SettleKind {
	if ch.interrupted.Load() || ch.session.interrupted.Load() || ch.session.Client.isForwarder() {
		return ch.allowedKind(fsm.Unseen)
	}
	return fsm.Return
}
