package frontend

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
)

// Options holds the dependencies and settings of a Server.
type Options struct {
	Broker   *broker.Broker
	Logger   *slog.Logger
	Protocol protocols.Protocol
	// Holder, which may be nil, replaces a nil argument of Serve and ServeConn.
	Holder *holder.Holder
	// These fields are those of [Conn.Defaults].
	DefaultUser, DefaultPassword, DefaultVhost string
	DefaultIgnoresCertificate                  bool
	// HandshakeTimeout limits all reads until [Conn.FinishHandshake].
	HandshakeTimeout time.Duration
	// EndsWithOutput is for a protocol that ends a connection by closing Conn.Out: the socket closes
	// once that is written. Such a protocol watches [Server.Closing], and is not interrupted.
	EndsWithOutput bool
}

// Server serves the connections of one protocol. It is safe for concurrent use.
type Server struct {
	options  Options
	acceptor *Acceptor
	serve    func(*Conn)
}

// NewServer returns a server that calls serve for each connection. When serve returns, the server
// closes the session, writes the remaining output and closes the socket.
func NewServer(o Options, serve func(*Conn)) *Server {
	return &Server{options: o, acceptor: NewAcceptor(o.Protocol.Name(), o.Logger), serve: serve}
}

// Serve accepts clients, within the node's socket limit, until the caller closes l. Their sessions
// are opened in h or, without any holder, in this node's broker.
func (s *Server) Serve(l net.Listener, h *holder.Holder) {
	b := s.options.Broker
	s.acceptor.Accept(l, func(socket net.Conn) {
		if !b.Enter(1) {
			_ = socket.Close()
			return
		}
		c := s.track(socket, h)
		if c == nil {
			b.Leave(1)
			return
		}
		go func() {
			defer s.acceptor.Done(socket)
			defer b.Leave(1)
			c.run(s.serve)
		}()
	})
}

// ServeConn is like Serve for one socket, which the caller has counted against the limit. It
// returns once the socket is closed and the connection's resources are released.
func (s *Server) ServeConn(socket net.Conn, h *holder.Holder) {
	if c := s.track(socket, h); c != nil {
		defer s.acceptor.Done(socket)
		c.run(s.serve)
	}
}

// track returns a connection whose handshake has started, or nil if the server is closed.
func (s *Server) track(socket net.Conn, h *holder.Holder) *Conn {
	h = cmp.Or(h, s.options.Holder)
	var b backend = holderBackend{h}
	if h == nil {
		b = directBackend{s.options.Broker}
	}
	c := newConn(&s.options, b, socket)
	if !s.acceptor.Track(socket, c.shutDown) {
		return nil
	}
	s.options.Broker.Await(socket)
	return c
}

// Closing returns a channel that is closed when Close is called.
func (s *Server) Closing() <-chan struct{} { return s.acceptor.Context().Done() }

// Close interrupts the connections and waits for them to finish. If ctx ends first, it closes their
// sockets. Later connections are closed immediately.
func (s *Server) Close(ctx context.Context) { s.acceptor.Close(ctx) }

// Interrupt is like Close, but does not wait, and the server keeps accepting connections.
func (s *Server) Interrupt() { s.acceptor.Interrupt() }
