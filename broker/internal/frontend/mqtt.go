package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/holder"
	"github.com/warrenmq/warren/broker/internal/link"
	"github.com/warrenmq/warren/fsm"
)

type (
	// Selector is an optional part of a Handler.
	Selector = holder.Selector
	// MQTTCommand holds one command on an MQTT session.
	MQTTCommand = link.MQTTCommand
)

// See package link.
const (
	ClientIDProperty = link.ClientIDProperty
	TakenOver        = link.TakenOver
)

// ChangeMQTT applies a command once, and returns the session after a connect. It needs the holder and
// fsm.LevelMQTT. Any goroutine may call it.
func (c *Channel) ChangeMQTT(ctx context.Context, command MQTTCommand) (*fsm.MQTTSessionInfo, error) {
	return holder.ChangeMQTT(ctx, c.held(), command)
}
