package native

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
)

// Limits and intervals of the server.
const (
	helloTimeout    = 10 * time.Second // time from accept to a complete hello frame
	helloFrameMax   = 64 << 10         // frame size limit in bytes until the first channel opens
	maxHeartbeat    = 60               // longest heartbeat interval, in seconds
	membersInterval = 10 * time.Second // how often a connection checks for membership changes
)

// Server serves the native protocol on any number of listeners.
type Server struct {
	_ [0]func() // keeps comparability out of the released API

	broker   *broker.Broker
	log      *slog.Logger
	front    *frontend.Server
	keptRows atomic.Int64 // see listCursors
	sessions resumableSessions
}

// NewServer returns a server that serves clients from b. A nil log discards log messages.
func NewServer(b *broker.Broker, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &Server{broker: b, log: log, sessions: resumableSessions{byKey: map[sessionKey]*session{}}}
	o := frontend.Options{Broker: b, Logger: log, Protocol: protocols.Native, HandshakeTimeout: helloTimeout,
		EndsWithOutput: true}
	s.front = frontend.NewServer(o, func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// Serve accepts connections until l is closed. The server owns the accepted connections, and the
// caller remains responsible for closing l.
func (s *Server) Serve(l net.Listener) error {
	s.front.Serve(l, nil)
	return nil
}

// Close tells every client to reconnect elsewhere and waits for the connections to finish. If ctx
// is cancelled first, it closes their sockets.
func (s *Server) Close(ctx context.Context) { s.front.Close(ctx) }
