package frontend

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/ratelog"
)

const acceptRetry = 20 * time.Millisecond

// Acceptor accepts sockets and tracks them, so that they can be closed gracefully. Protocols use it
// through [Server]. It is safe for concurrent use.
type Acceptor struct {
	name    string
	log     *slog.Logger
	warning ratelog.Limiter
	context context.Context // cancelled by Close, under mu
	cancel  context.CancelFunc
	work    sync.WaitGroup // counts the tracked sockets

	mu      sync.Mutex
	sockets map[net.Conn]func() // each with the function that starts its graceful close
}

// NewAcceptor returns an acceptor that calls its protocol name in log messages.
func NewAcceptor(name string, log *slog.Logger) *Acceptor {
	a := &Acceptor{name: name, log: log, sockets: map[net.Conn]func(){}}
	a.context, a.cancel = context.WithCancel(context.Background())
	return a
}

// Context returns a context that is cancelled when Close is called.
func (a *Acceptor) Context() context.Context { return a.context }

// Accept passes each new socket to start, which must not block, until l is closed.
func (a *Acceptor) Accept(l net.Listener, start func(net.Conn)) {
	for {
		switch c, err := l.Accept(); {
		case err == nil:
			start(c)
		case errors.Is(err, net.ErrClosed):
			return
		default: // most likely, the process is out of file descriptors
			a.warning.Warn(a.log, "failed to accept "+a.name+" connection", "error", err)
			time.Sleep(acceptRetry)
		}
	}
}

// Track makes Close call stop, which must not block, and wait for Done(c). After Close, it closes c
// and returns false.
func (a *Acceptor) Track(c net.Conn, stop func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.context.Err() != nil {
		_ = c.Close()
		return false
	}
	a.sockets[c] = stop
	a.work.Add(1)
	return true
}

// Done records that the connection on a tracked socket has finished.
func (a *Acceptor) Done(c net.Conn) {
	a.mu.Lock()
	delete(a.sockets, c)
	a.mu.Unlock()
	a.work.Done()
}

// Interrupt starts the graceful close of the current connections. Later ones are accepted.
func (a *Acceptor) Interrupt() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, stop := range a.sockets {
		stop()
	}
}

// Close stops the connections and waits for them. If ctx ends first, it closes their sockets.
func (a *Acceptor) Close(ctx context.Context) {
	a.mu.Lock()
	a.cancel()
	for _, stop := range a.sockets {
		stop()
	}
	a.mu.Unlock()
	done := make(chan struct{})
	go func() { a.work.Wait(); close(done) }()
	select {
	case <-done:
		return
	case <-ctx.Done():
	}
	a.mu.Lock()
	for c := range a.sockets {
		_ = c.Close()
	}
	a.mu.Unlock()
	<-done
}
