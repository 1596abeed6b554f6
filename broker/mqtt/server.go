package mqtt

import (
	"cmp"
	"context"
	"io"
	"net"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	Frontend     frontend.Options // needs a Holder; NewServer sets Protocol
	FeatureLevel func() uint16
	Clients      func(vhost string) uint64 // counts the connected ones; may be nil
	Version      string

	MaxMessage       uint64        // bytes of a payload; 0 selects 128 MiB
	MaxSessionExpiry time.Duration // 0 selects one day
	MaxKeepAlive     time.Duration // of version 5 clients; 0 for no limit
	MaxSubscriptions int           // of a session; 0 selects 65,536
	MaxQoS0Bytes     uint64        // 0 selects fsm.DefaultMQTTQoS0Bytes
	StrictText       bool          // refuses text for which a client may disconnect
	WebSocketOrigins []string
}

// Server serves MQTT connections. It is safe for concurrent use.
type Server struct {
	config   Config
	acceptor *frontend.Acceptor
	front    *frontend.Server
	warning  ratelog.Limiter
	turns    fairshare.Turns // by vhost
	started  time.Time
}

// NewServer returns a server, which the caller must close.
func NewServer(c Config) *Server {
	c.MaxMessage, c.MaxSessionExpiry = cmp.Or(c.MaxMessage, 128<<20), cmp.Or(c.MaxSessionExpiry, 24*time.Hour)
	c.Frontend.Protocol, c.Frontend.HandshakeTimeout = protocols.MQTT311, cmp.Or(c.Frontend.HandshakeTimeout, 10*time.Second)
	c.MaxSubscriptions, c.MaxQoS0Bytes = cmp.Or(c.MaxSubscriptions, 65_536), cmp.Or(c.MaxQoS0Bytes, fsm.DefaultMQTTQoS0Bytes)
	if c.Clients == nil {
		c.Clients = func(string) uint64 { return 0 }
	}
	s := &Server{config: c, started: time.Now(), acceptor: frontend.NewAcceptor("MQTT", c.Frontend.Logger),
		warning: ratelog.Limiter{Burst: 10}, turns: fairshare.Turns{PerKey: maxTurns}}
	s.front = frontend.NewServer(c.Frontend, func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// Serve accepts clients, within the node's socket limit, until the caller closes l. It takes one per
// CPU and millisecond, so that a crowd waits in the kernel and not ahead of the node's other work.
func (s *Server) Serve(l net.Listener) {
	accepted, batch := 0, runtime.GOMAXPROCS(0)
	s.acceptor.Accept(l, func(socket net.Conn) {
		if s.acceptor.Track(socket, func() {}) {
			go s.serve(socket)
		}
		if accepted++; accepted%batch == 0 {
			time.Sleep(time.Millisecond)
		}
	})
}

func (s *Server) serve(socket net.Conn) {
	defer s.acceptor.Done(socket)
	defer socket.Close()
	if b := s.config.Frontend.Broker; b.Enter(1) {
		defer b.Leave(1)
		if c, err := s.stream(socket); err == nil {
			s.front.ServeConn(c, nil)
		}
	}
}

// stream returns the client's packets, after the upgrade to WebSocket if it asks for that.
func (s *Server) stream(socket net.Conn) (net.Conn, error) {
	o, began, first := &s.config.Frontend, time.Now(), make([]byte, 1)
	o.Broker.Await(socket)
	defer o.Broker.Greeted(socket)
	defer context.AfterFunc(s.acceptor.Context(), func() { _ = socket.Close() })()
	_ = socket.SetDeadline(began.Add(o.HandshakeTimeout))
	_, err := io.ReadFull(socket, first)
	c := preface.Replay(socket, first, time.Since(began))
	if err == nil && first[0] == 'G' {
		if c, err = websocket.Accept(c, "mqtt", s.config.WebSocketOrigins); err != nil {
			s.warning.Warn(o.Logger, "rejected WebSocket connection", "peer", socket.RemoteAddr().String(), "error", err)
		}
	}
	return c, err
}

// Close closes the connections and waits for them. If ctx ends first, it closes their sockets.
func (s *Server) Close(ctx context.Context) {
	s.front.Close(ctx)
	s.acceptor.Close(ctx)
}
