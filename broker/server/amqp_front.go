package server

import (
	"net"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/internal/holder"
	"github.com/warrenmq/warren/broker/relay"
	"github.com/warrenmq/warren/fsm"
)

// amqpFront is the AMQP server together with the holder of its resumable sessions.
type amqpFront struct {
	*amqp.Server
	holder  *holder.Holder
	machine *fsm.Machine
}

var _ relay.ResumingFront = (*amqpFront)(nil)

// Resumable reports whether every member supports resumable sessions.
func (f *amqpFront) Resumable() bool {
	return f.machine.FeatureLevel() >= fsm.LevelSessions
}

// ServeResumable serves a connection through the holder.
func (f *amqpFront) ServeResumable(c net.Conn) { f.ServeHeld(f.holder, c) }
