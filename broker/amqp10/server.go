package amqp10

import (
	"cmp"
	"context"
	"hash/maphash"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/broker/internal/socket/refusal"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	Frontend      frontend.Options // needs a Holder; NewServer sets Protocol
	FeatureLevel  func() uint16
	ClusterName   func() string
	Node, Version string

	MaxMessage       uint64       // bytes of a body; 0 selects the default
	PartialMemory    int64        // bytes for the messages whose frames are being collected; 0 selects the default
	Spool            *spool.Spool // for those that are large, or exceed PartialMemory
	WebSocketOrigins []string

	Heartbeat time.Duration // twice the announced idle time-out; 0 selects the default, and less means none
}

const (
	defaultMaxMessage    = 128 << 20
	defaultPartialMemory = 64 << 20
	defaultHeartbeat     = time.Minute
	defaultHandshake     = 10 * time.Second
)

// Server serves AMQP 1.0 connections. It is safe for concurrent use.
type Server struct {
	config        Config
	front         *frontend.Server
	partialMemory atomic.Int64 // of all connections
	connections   sync.Map     // *connection by connectionKey
	seed          maphash.Seed // numbers the vhosts in the spool
	warning       ratelog.Limiter
	context       context.Context // cancelled by Close
	cancel        context.CancelFunc
}

// NewServer returns a server, which the caller must close.
func NewServer(c Config) *Server {
	c.MaxMessage = min(cmp.Or(c.MaxMessage, defaultMaxMessage), fsm.MaxBody)
	c.Heartbeat = max(cmp.Or(c.Heartbeat, defaultHeartbeat), 0)
	c.PartialMemory = cmp.Or(c.PartialMemory, defaultPartialMemory)
	c.Frontend.Protocol, c.Frontend.HandshakeTimeout = protocols.AMQP10, cmp.Or(c.Frontend.HandshakeTimeout, defaultHandshake)
	s := &Server{config: c, seed: maphash.MakeSeed(), warning: ratelog.Limiter{Burst: 10}}
	s.context, s.cancel = context.WithCancel(context.Background())
	s.front = frontend.NewServer(c.Frontend, func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// ServeConn serves a socket until it is closed. It passes a client of any other protocol to other.
func (s *Server) ServeConn(socket net.Conn, other func(net.Conn)) {
	switch c, protocol := s.identify(socket); {
	case c == nil:
		_ = socket.Close()
	case protocol == preface.AMQP10:
		s.front.ServeConn(c, nil)
	default:
		other(c)
	}
}

// identify returns the client's byte stream from its start, or nil if it has failed or was refused.
func (s *Server) identify(socket net.Conn) (net.Conn, preface.Protocol) {
	o := &s.config.Frontend
	o.Broker.Await(socket)
	defer o.Broker.Greeted(socket)
	defer context.AfterFunc(s.context, func() { _ = socket.Close() })()
	deadline := time.Now().Add(o.HandshakeTimeout)
	_ = socket.SetDeadline(deadline)
	protocol, read, err := preface.Read(socket)
	c := preface.Replay(socket, read, o.HandshakeTimeout-time.Until(deadline))
	switch {
	case err != nil:
		return nil, protocol
	case protocol != preface.AMQP10 && protocol != preface.WebSocket:
	case !auth.AwaitLevel(s.context, s.config.FeatureLevel, fsm.LevelAMQP10):
		refusal.AMQPAfterHeader(s.context, socket, protocol, amqp091.ConnectionForced, refusal.NotUpgraded)
		return nil, protocol
	case protocol == preface.WebSocket:
		return s.upgrade(c, deadline)
	}
	return c, protocol
}

// upgrade is identify for a request for a WebSocket, which can carry either version of AMQP.
func (s *Server) upgrade(socket net.Conn, deadline time.Time) (net.Conn, preface.Protocol) {
	o := &s.config.Frontend
	_ = socket.SetDeadline(deadline)
	c, err := websocket.Accept(socket, websocket.AMQP, s.config.WebSocketOrigins)
	if err != nil {
		s.warning.Warn(o.Logger, "rejected WebSocket connection", "peer", socket.RemoteAddr().String(), "error", err)
		return nil, preface.Unknown
	}
	protocol, read, err := preface.Read(c)
	if err != nil {
		_ = c.Close()
		return nil, protocol
	}
	if protocol != preface.AMQP091 {
		protocol = preface.AMQP10
	}
	return preface.Replay(c, read, o.HandshakeTimeout-time.Until(deadline)), protocol
}

// Close closes the connections and waits for them. If ctx ends first, it closes their sockets.
func (s *Server) Close(ctx context.Context) {
	s.cancel()
	s.front.Close(ctx)
}

// Interrupt starts to close the current connections as Close does. The server keeps serving.
func (s *Server) Interrupt() { s.front.Interrupt() }
