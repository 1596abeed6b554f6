package mqtt

import (
	"cmp"
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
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
	Prefetch         int           // unacknowledged deliveries; 0 selects a default for each version
	MaxPacket        int           // bytes, after CONNECT; 0 derives it from MaxMessage
	DropUnauthorized bool          // a forbidden publish never closes the connection
	Dots             string        // see server.MQTT
	NoRetained       bool          // the retain flag is ignored
	WebSocketOrigins []string
}

// Server serves MQTT connections. It is safe for concurrent use.
type Server struct {
	config  Config
	front   *frontend.PortServer
	warning ratelog.Limiter
	started time.Time
}

// NewServer returns a server, which the caller must close.
func NewServer(c Config) *Server {
	c.MaxMessage, c.MaxSessionExpiry = cmp.Or(c.MaxMessage, 128<<20), cmp.Or(c.MaxSessionExpiry, 24*time.Hour)
	c.Frontend.Protocol = protocols.MQTT311
	c.MaxSubscriptions, c.MaxQoS0Bytes = cmp.Or(c.MaxSubscriptions, 65_536), cmp.Or(c.MaxQoS0Bytes, fsm.DefaultMQTTQoS0Bytes)
	if c.Clients == nil {
		c.Clients = func(string) uint64 { return 0 }
	}
	s := &Server{config: c, started: time.Now(), warning: ratelog.Limiter{Burst: 10}}
	s.front = frontend.NewPortServer(c.Frontend, websocket.MQTT, c.WebSocketOrigins,
		func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// Serve accepts clients, within the node's socket limit, until the caller closes l.
func (s *Server) Serve(l net.Listener) { s.front.Serve(l) }

// Close closes the connections and waits for them. If ctx ends first, it closes their sockets.
func (s *Server) Close(ctx context.Context) { s.front.Close(ctx) }

// Interrupt starts to close the current connections as Close does. The server keeps serving.
func (s *Server) Interrupt() { s.front.Interrupt() }
