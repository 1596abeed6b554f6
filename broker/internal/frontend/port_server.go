package frontend

import (
	"cmp"
	"context"
	"io"
	"net"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	maxTurns    = 16                     // of one vhost on one node
	longestTurn = 250 * time.Millisecond // after this, a stalled connection no longer delays the next
)

// PortServer is a Server for a protocol with its own ports, on which many small clients connect with
// or without WebSocket. It is safe for concurrent use.
type PortServer struct {
	server      *Server
	acceptor    *Acceptor
	subprotocol *websocket.Subprotocol
	origins     []string
	warning     ratelog.Limiter
	turns       fairshare.Turns // by vhost
}

// NewPortServer is NewServer for options with a Holder. See websocket.Accept for p and origins.
func NewPortServer(o Options, p *websocket.Subprotocol, origins []string, serve func(*Conn)) *PortServer {
	o.HandshakeTimeout = cmp.Or(o.HandshakeTimeout, 10*time.Second)
	return &PortServer{server: NewServer(o, serve), acceptor: NewAcceptor(o.Protocol.Name(), o.Logger), subprotocol: p,
		origins: origins, warning: ratelog.Limiter{Burst: 10}, turns: fairshare.Turns{PerKey: maxTurns}}
}

// Serve accepts clients, within the node's socket limit, until the caller closes l. It takes one per
// CPU and millisecond, so that a crowd waits in the kernel and not ahead of the node's other work.
func (s *PortServer) Serve(l net.Listener) {
	accepted, batch := 0, runtime.GOMAXPROCS(0)
	s.acceptor.Accept(l, func(socket net.Conn) {
		if s.acceptor.Track(socket, func() {}) {
			go s.serve(socket)
		}
		accepted++
		if accepted%batch == 0 {
			time.Sleep(time.Millisecond)
		}
	})
}

func (s *PortServer) serve(socket net.Conn) {
	defer s.acceptor.Done(socket)
	defer socket.Close()
	if b := s.server.options.Broker; b.Enter(1) {
		defer b.Leave(1)
		if c, err := s.stream(socket); err == nil {
			s.server.ServeConn(c, nil)
		}
	}
}

// stream returns the client's bytes, after the upgrade to WebSocket if it asks for that.
func (s *PortServer) stream(socket net.Conn) (net.Conn, error) {
	o, began, first := &s.server.options, time.Now(), make([]byte, 1)
	o.Broker.Await(socket)
	defer o.Broker.Greeted(socket)
	defer context.AfterFunc(s.acceptor.Context(), func() { _ = socket.Close() })()
	_ = socket.SetDeadline(began.Add(o.HandshakeTimeout))
	_, err := io.ReadFull(socket, first)
	c := preface.Replay(socket, first, time.Since(began))
	if err == nil && first[0] == 'G' {
		origins := s.origins
		if port, ok := socket.(interface{ AnyOrigin() bool }); ok && port.AnyOrigin() {
			origins = []string{"*"}
		}
		if c, err = websocket.Accept(c, s.subprotocol, origins); err != nil {
			s.warning.Warn(o.Logger, "rejected WebSocket connection", "peer", socket.RemoteAddr().String(), "error", err)
		}
	}
	return c, err
}

// Close closes the connections and waits for them. If ctx ends first, it closes their sockets.
func (s *PortServer) Close(ctx context.Context) {
	s.server.Close(ctx)
	s.acceptor.Close(ctx)
}

// Interrupt is that of Server.
func (s *PortServer) Interrupt() { s.server.Interrupt() }

// TurnGroup returns the name under which a client of a vhost takes turns. Users of the web service may
// wait for it during their turns, so they have their own.
func TurnGroup(vhost string, id *auth.Identity) string {
	if auth.ServiceUser(id) != nil {
		return vhost + "\x00service"
	}
	return vhost
}

// TakeTurn waits for a turn or the end of ctx. Turns limit how many clients of a group connect,
// subscribe or close at once. Thousands do after a network failure, and would otherwise queue ahead
// of all other work for the CPU, the link and the log.
func (s *PortServer) TakeTurn(ctx context.Context, group string) (done func()) {
	if s.turns.Take(ctx, group) != nil {
		return func() {}
	}
	timer := time.AfterFunc(longestTurn, func() { s.turns.Release(group) })
	return func() {
		if timer.Stop() {
			s.turns.Release(group)
		}
	}
}
