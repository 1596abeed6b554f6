package strangers

import (
	"log/slog"
	"net"
	"sync"

	"github.com/warrenmq/warren/cluster/connlimit"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// Connections is a bounded set of pre-handshake connections. See [connlimit.Set].
type Connections connlimit.Set

// NewConnections returns an empty set that holds at most limit connections.
func NewConnections(limit int) *Connections { return (*Connections)(connlimit.New(limit)) }

// Add adds a connection, and reports whether it closed the oldest one to stay within the limit.
func (s *Connections) Add(c net.Conn) (closed bool) { return (*connlimit.Set)(s).Add(c) }

// CloseOldest closes and removes the oldest connection. It returns false if the set is empty.
func (s *Connections) CloseOldest() bool { return (*connlimit.Set)(s).CloseOldest() }

// Remove removes a connection from the set without closing it.
func (s *Connections) Remove(c net.Conn) { (*connlimit.Set)(s).Remove(c) }

// WarningEvery is the period within which a Warning logs at most Warning.Most messages.
const WarningEvery = ratelog.Interval

// Warning is a rate-limited log message. The zero value is ready for use, and a Warning is safe for
// concurrent use. See [ratelog.Limiter].
type Warning struct {
	Most int // messages per WarningEvery; 0 means 1

	mu      sync.Mutex // guards updates of limiter.Burst
	limiter ratelog.Limiter
}

// Write logs a message at warning level, unless the limit is reached.
func (w *Warning) Write(log *slog.Logger, msg string, args ...any) {
	w.configured().Warn(log, msg, args...)
}

// Tell logs a message at info level, unless the limit is reached.
func (w *Warning) Tell(log *slog.Logger, msg string, args ...any) {
	w.configured().Info(log, msg, args...)
}

// configured returns the rate limiter after copying w.Most into its Burst field. It writes Burst
// only if the value has changed, because concurrent calls read Burst without holding mu.
func (w *Warning) configured() *ratelog.Limiter {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limiter.Burst != w.Most {
		w.limiter.Burst = w.Most
	}
	return &w.limiter
}
