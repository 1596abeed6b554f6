package amqp10

import (
	"cmp"
	"context"
	"hash/maphash"
	"net"
	"sync"
	"sync/atomic"
	"time"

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
}

const (
	defaultMaxMessage    = 128 << 20
	defaultPartialMemory = 64 << 20
	defaultHandshake     = 10 * time.Second

	// A node that has just started may take a moment to apply the cluster's feature level.
	levelTimeout = 3 * time.Second
	levelPoll    = 20 * time.Millisecond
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
	case !s.awaitLevel():
		refusal.AMQPAfterHeader(s.context, socket, protocol, amqp091.ConnectionForced, refusal.NotUpgraded)
		return nil, protocol
	case protocol == preface.WebSocket:
		_ = socket.SetDeadline(deadline)
		if c, err = websocket.Accept(c, "amqp", s.config.WebSocketOrigins); err != nil {
			s.warning.Warn(o.Logger, "rejected WebSocket connection", "peer", socket.RemoteAddr().String(), "error", err)
		}
		return c, preface.AMQP10
	}
	return c, protocol
}

func (s *Server) awaitLevel() bool {
	for start := time.Now(); s.config.FeatureLevel() < fsm.LevelAMQP10; time.Sleep(levelPoll) {
		if time.Since(start) > levelTimeout || s.context.Err() != nil {
			return false
		}
	}
	return true
}

// Close closes the connections and waits for them. If ctx ends first, it closes their sockets.
func (s *Server) Close(ctx context.Context) {
	s.cancel()
	s.front.Close(ctx)
}
