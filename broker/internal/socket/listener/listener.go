package listener

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// maxWarnings is the number of refused connections that a port logs per ratelog.Interval.
const maxWarnings = 10

// Port describes what a port accepts.
type Port struct {
	Protocol    string         // names the port in log messages
	Proxies     []netip.Prefix // the sources whose PROXY headers are honoured
	HTTPProxies []netip.Prefix // the sources whose X-Forwarded-For headers are honoured

	AnyOrigin      bool // the pages of all origins may connect over WebSocket
	MaxConnections int  // further sockets are closed; 0 means no limit

	// TLS configures handshakes. If it is nil, a client that starts one is sent NotTLS, which makes
	// its TLS library fail at once, and NoTLSReason is logged.
	TLS         *TLS
	NotTLS      []byte
	NoTLSReason string
	NoTickets   bool // TLS sessions cannot be resumed

	// RefusePlain, if not nil, sends PlainReason to each plain-text client instead of serving it.
	// It must return in bounded time.
	RefusePlain func(c net.Conn, reason string)
	PlainReason string

	Refused func()       // called for each refused connection; may be nil
	Log     *slog.Logger // must not be nil
}

// Listener accepts the clients of one port.
type Listener struct {
	net.Listener
	port Port

	mu   sync.Mutex
	open map[*conn]struct{} // connections that are not closed; nil after Disconnect

	// Each kind of refusal has its own limiter, so that a frequent one does not hide the others.
	plainLog, tlsLog, proxyLog, limitLog ratelog.Limiter
}

// New returns a listener that applies p to the connections of l.
func New(l net.Listener, p Port) *Listener {
	return &Listener{Listener: l, port: p, open: map[*conn]struct{}{}, plainLog: ratelog.Limiter{Burst: maxWarnings},
		tlsLog: ratelog.Limiter{Burst: maxWarnings}, proxyLog: ratelog.Limiter{Burst: maxWarnings}}
}

// Accept returns the next connection without reading from it.
func (l *Listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	for err == nil && l.port.MaxConnections > 0 && l.Connections() >= l.port.MaxConnections {
		l.logRefusal(&l.limitLog, "refused a connection", socket.RemoteAddr(), "the port has reached its limit of connections")
		_ = socket.Close()
		socket, err = l.Listener.Accept()
	}
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: socket, listener: l}
	at := &endpoints{remote: socket.RemoteAddr(), local: socket.LocalAddr()}
	if source, listed := findProxy(l.port.Proxies, at.remote); listed {
		c.proxy, at.remote = source, netio.ProxyAddr(source)
	}
	c.endpoints.Store(at)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		_ = socket.Close()
		return nil, net.ErrClosed
	}
	l.open[c] = struct{}{}
	return c, nil
}

// Disconnect closes the sockets that a closed listener has accepted.
func (l *Listener) Disconnect() {
	l.mu.Lock()
	open := l.open
	l.open = nil
	l.mu.Unlock()
	for c := range open {
		_ = c.Conn.Close()
	}
}

// CloseConnections closes the sockets that the listener has accepted so far.
func (l *Listener) CloseConnections() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		_ = c.Conn.Close()
	}
}

// Connections returns the number of accepted connections that are not closed.
func (l *Listener) Connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.open)
}

func (l *Listener) release(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, c)
}

func (l *Listener) logPlain(peer net.Addr) {
	l.logRefusal(&l.plainLog, "refused a plain-text connection", peer, l.port.PlainReason)
}

func (l *Listener) logRefusal(limit *ratelog.Limiter, event string, peer net.Addr, reason string) {
	if l.port.Refused != nil {
		l.port.Refused()
	}
	limit.Warn(l.port.Log, event, "protocol", l.port.Protocol, "peer", peer.String(), "reason", reason)
}
