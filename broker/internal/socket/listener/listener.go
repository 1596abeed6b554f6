package listener

import (
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"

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
	open atomic.Int64 // connections that are not closed
	// Each kind of refusal has its own limiter, so that a frequent one does not hide the others.
	plainLog, tlsLog, proxyLog, limitLog ratelog.Limiter
}

// New returns a listener that applies p to the connections of l.
func New(l net.Listener, p Port) *Listener {
	return &Listener{Listener: l, port: p, plainLog: ratelog.Limiter{Burst: maxWarnings},
		tlsLog: ratelog.Limiter{Burst: maxWarnings}, proxyLog: ratelog.Limiter{Burst: maxWarnings}}
}

// Accept returns the next connection without reading from it.
func (l *Listener) Accept() (net.Conn, error) {
	socket, err := l.Listener.Accept()
	for err == nil && l.port.MaxConnections > 0 && l.open.Load() >= int64(l.port.MaxConnections) {
		l.logRefusal(&l.limitLog, "refused a connection", socket.RemoteAddr(), "the port has reached its limit of connections")
		_ = socket.Close()
		socket, err = l.Listener.Accept()
	}
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	c := &conn{Conn: socket, listener: l}
	at := &endpoints{remote: socket.RemoteAddr(), local: socket.LocalAddr()}
	if source, listed := findProxy(l.port.Proxies, at.remote); listed {
		c.proxy, at.remote = source, netio.ProxyAddr(source)
	}
	c.endpoints.Store(at)
	return c, nil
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
