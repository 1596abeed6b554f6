package amqp

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// Config holds the server's limits and identity. Zero values select the defaults.
type Config struct {
	// FrameMax is the largest frame size offered to clients, in bytes. The default is 131,072.
	FrameMax uint32
	// ChannelMax is the number of channels offered per connection. The default is 2,047.
	ChannelMax uint16
	// Heartbeat is the heartbeat timeout offered to clients, in seconds. The default is 60.
	Heartbeat uint16
	// NoHeartbeat offers 0 in place of Heartbeat. A client can still ask for heartbeats.
	NoHeartbeat bool
	// Prefetch is the prefetch count of consumers until their channel sets another. Zero is unlimited.
	Prefetch uint16
	// TimeoutResponse is how a client learns that a delivery has timed out. By default, py-amqp gets
	// CancelConsumer, and every other client CloseChannel.
	TimeoutResponse TimeoutResponse
	// MaxMessage is the largest message body, in bytes. The default is 128 MiB, and values above
	// 512 MiB are reduced to that.
	MaxMessage uint64
	// HandshakeTimeout limits the time from accepting a connection to connection.open-ok. The
	// default is 10 seconds.
	HandshakeTimeout time.Duration
	// Version is the Warren version shown in connection.start. The default is "devel".
	Version string
	// ClusterName returns the cluster name shown in connection.start. If nil, no name is shown.
	ClusterName func() string
	// Logger receives the server's log messages. If nil, they are discarded.
	Logger *slog.Logger
}

// Defaults and fixed limits of a connection.
const (
	defaultFrameMax   = 131_072
	defaultChannelMax = 2047
	defaultHeartbeat  = 60
	defaultMaxMessage = 128 << 20
	defaultHandshake  = 10 * time.Second

	// maxWarnings is the number of failed handshakes logged per 10 seconds.
	maxWarnings = 10
	minFrameMax = 4096
	// handshakeFrameMax is the frame size limit in bytes until frame_max has been negotiated. It is
	// large enough for a token of 32 KiB.
	handshakeFrameMax = 36 << 10
	// maxBody is the body size in bytes above which a message is a frame error, regardless of
	// Config.MaxMessage.
	maxBody = 512 << 20
	// rejectDelay is the delay before the socket is closed after a failed login or a framing error.
	rejectDelay = 3 * time.Second
	// closeOkTimeout is how long a client has to answer connection.close.
	closeOkTimeout = 30 * time.Second
	// lingerTimeout is how long a client has to close its socket after connection.close-ok.
	lingerTimeout = 2 * time.Second
)

// Server serves AMQP 0-9-1 connections. It is safe for concurrent use.
type Server struct {
	front  *frontend.Server
	config Config
	log    *slog.Logger

	// Rate limiters for the warnings about other protocols and about failed handshakes.
	protocolWarning, handshakeWarning ratelog.Limiter
}

// NewServer returns a server that serves clients from b.
func NewServer(b *broker.Broker, c Config) *Server {
	if c.FrameMax == 0 {
		c.FrameMax = defaultFrameMax
	}
	if c.ChannelMax == 0 {
		c.ChannelMax = defaultChannelMax
	}
	if c.NoHeartbeat {
		c.Heartbeat = 0
	} else if c.Heartbeat == 0 {
		c.Heartbeat = defaultHeartbeat
	}
	if c.MaxMessage == 0 {
		c.MaxMessage = defaultMaxMessage
	}
	c.MaxMessage = min(c.MaxMessage, maxBody)
	if c.HandshakeTimeout == 0 {
		c.HandshakeTimeout = defaultHandshake
	}
	if c.Version == "" {
		c.Version = "devel"
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{config: c, log: c.Logger, handshakeWarning: ratelog.Limiter{Burst: maxWarnings}}
	o := frontend.Options{Broker: b, Logger: c.Logger, Protocol: protocols.AMQP091, HandshakeTimeout: c.HandshakeTimeout}
	s.front = frontend.NewServer(o, func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// ServeConn takes ownership of c and serves it. It returns once the connection is closed and its
// resources are released. c.RemoteAddr identifies the client for logins and logs.
func (s *Server) ServeConn(c net.Conn) { s.front.ServeConn(c, nil) }

// ServeHeld is like ServeConn, but opens the connection's session in h. It works on any node, and
// the connection survives leader changes.
func (s *Server) ServeHeld(h *holder.Holder, c net.Conn) { s.front.ServeConn(c, h) }

// Close sends connection.close to every client and waits for the connections to finish. If ctx is
// cancelled first, it closes their sockets. Later calls of ServeConn close their connection
// immediately.
func (s *Server) Close(ctx context.Context) { s.front.Close(ctx) }

// Interrupt starts to close the current connections as Close does. The server keeps serving.
func (s *Server) Interrupt() { s.front.Interrupt() }
