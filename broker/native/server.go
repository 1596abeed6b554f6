package native

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// Limits and intervals of the server.
const (
	helloTimeout    = 10 * time.Second // time from accept to a complete hello frame
	helloFrameMax   = 64 << 10         // frame size limit in bytes until the first channel opens
	maxHeartbeat    = 60               // longest heartbeat interval, in seconds
	membersInterval = 10 * time.Second // how often a connection checks for membership changes
	acceptRetry     = 20 * time.Millisecond
)

// Server serves the native protocol on any number of listeners.
type Server struct {
	broker *broker.Broker
	log    *slog.Logger

	acceptWarning ratelog.Limiter // rate-limits warnings about failed accepts
	keptRows      atomic.Int64    // see listCursors

	mu          sync.Mutex
	connections map[*connection]struct{} // guarded by mu
	closed      bool                     // guarded by mu
	work        sync.WaitGroup           // counts running connections
}

// NewServer returns a server that serves clients from b. A nil log discards log messages.
func NewServer(b *broker.Broker, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Server{broker: b, log: log, connections: map[*connection]struct{}{}}
}

// Serve accepts connections until l is closed. The server owns the accepted connections, and the
// caller remains responsible for closing l.
func (s *Server) Serve(l net.Listener) error {
	for {
		c, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return nil
			}
			// The most likely cause is that the process is out of file descriptors.
			s.acceptWarning.Warn(s.log, "failed to accept native connection", "error", err)
			time.Sleep(acceptRetry)
			continue
		}
		s.start(c)
	}
}

func (s *Server) start(c net.Conn) {
	if !s.broker.Enter(1) {
		_ = c.Close()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		s.broker.Leave(1)
		_ = c.Close()
		return
	}
	s.broker.Await(c)
	conn := newConnection(s, c)
	s.connections[conn] = struct{}{}
	s.work.Go(conn.run)
}

func (s *Server) remove(c *connection) {
	s.mu.Lock()
	delete(s.connections, c)
	s.mu.Unlock()
	s.broker.Greeted(c.conn)
	s.broker.Leave(1)
}

// Close tells every client to reconnect elsewhere and waits for the connections to finish. If ctx
// is cancelled first, it closes their sockets.
func (s *Server) Close(ctx context.Context) {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		for c := range s.connections {
			close(c.quit)
		}
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() { s.work.Wait(); close(done) }()
	select {
	case <-done:
		return
	case <-ctx.Done():
	}
	s.mu.Lock()
	for c := range s.connections {
		_ = c.conn.Close()
	}
	s.mu.Unlock()
	<-done
}
