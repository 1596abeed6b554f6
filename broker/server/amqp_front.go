package server

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp10"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/broker/relay"
	"github.com/warrenmq/warren/fsm"
)

// amqpFront is the servers of both AMQP versions, and the holder of their resumable sessions.
type amqpFront struct {
	amqp091 *amqp.Server
	amqp10  *amqp10.Server
	holder  *holder.Holder
	machine *fsm.Machine
}

var _ relay.ResumingFront = (*amqpFront)(nil)

func newAMQPFront(b *broker.Broker, h *holder.Holder, m *fsm.Machine, c *Config, bodies *spool.Spool, node string) *amqpFront {
	heartbeat := time.Duration(c.AMQP.Heartbeat) * time.Second
	if c.AMQP.NoHeartbeat {
		heartbeat = -1
	}
	return &amqpFront{holder: h, machine: m, amqp091: amqp.NewServer(b, c.AMQP),
		amqp10: amqp10.NewServer(amqp10.Config{
			Frontend:     c.frontendOptions(b, h, c.AMQP10Defaults, "certificate"),
			FeatureLevel: m.FeatureLevel, ClusterName: b.ClusterName, Node: node, Version: c.Cluster.Version,
			MaxMessage: c.AMQP.MaxMessage, PartialMemory: c.Memory.InFlight, Spool: bodies, Heartbeat: heartbeat,
			WebSocketOrigins: c.WebSocketOrigins})}
}

// Resumable reports whether every member supports resumable sessions.
func (f *amqpFront) Resumable() bool {
	return f.machine.FeatureLevel() >= fsm.LevelSessions
}

// ServeConn serves a connection on the leader, without the holder.
func (f *amqpFront) ServeConn(c net.Conn) { f.amqp10.ServeConn(c, f.amqp091.ServeConn) }

// ServeResumable serves a connection through the holder.
func (f *amqpFront) ServeResumable(c net.Conn) {
	f.amqp10.ServeConn(c, func(c net.Conn) { f.amqp091.ServeHeld(f.holder, c) })
}

// close ends the connections of both versions at the same time.
func (f *amqpFront) close(ctx context.Context) {
	var closing sync.WaitGroup
	closing.Go(func() { f.amqp10.Close(ctx) })
	f.amqp091.Close(ctx)
	closing.Wait()
}
