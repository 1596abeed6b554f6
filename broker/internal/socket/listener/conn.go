package listener

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
)

// tlsSignature starts a TLS handshake record of any version. No client protocol starts with it.
const tlsSignature = "\x16\x03"

// lingerTimeout is how long a refused client has to read the answer and close its side.
const lingerTimeout = 2 * time.Second

var (
	errNotOpen   = errors.New("the client has not opened the connection")
	errNotSocket = errors.New("the connection cannot be read from its socket")
)

// endpoints holds a client's address and the address that it connected to.
type endpoints struct{ remote, local net.Addr }

// conn is an accepted connection. One goroutine at a time may call Read; the other methods are safe
// for concurrent use.
type conn struct {
	net.Conn // the socket
	listener *Listener
	proxy    netip.AddrPort // the socket's peer if it is a listed proxy, and otherwise invalid

	endpoints atomic.Pointer[endpoints]
	opened    atomic.Bool // the first Read has admitted the client
	closed    atomic.Bool
	tls       *encrypted // nil for plain text; constant once opened is set

	// Only the reading goroutine uses these fields.
	ahead  lookahead
	failed error // why the first Read did not admit the client
}

// Read implements net.Conn. The first call opens the connection.
func (c *conn) Read(b []byte) (int, error) {
	if !c.opened.Load() {
		if c.failed == nil {
			c.failed = c.open()
		}
		if c.failed != nil {
			return 0, c.failed
		}
		c.opened.Store(true)
	}
	if c.tls != nil {
		return c.tls.read(b)
	}
	return c.ahead.Read(b)
}

// open reads what precedes the client's protocol. It returns io.EOF after refusing the client.
func (c *conn) open() error {
	l := c.listener
	c.ahead.from = c.Conn
	if err := c.readProxyHeader(); err != nil {
		return err
	}
	isTLS, err := c.ahead.startsWith(tlsSignature)
	switch {
	case err != nil:
		return err
	case isTLS && l.port.TLS != nil:
		return c.handshake()
	case isTLS:
		l.logRefusal(&l.tlsLog, "refused a TLS connection to a plain-text port", c.RemoteAddr(),
			l.port.NoTLSReason)
		_ = c.SetWriteDeadline(time.Now().Add(lingerTimeout))
		_, _ = c.Conn.Write(l.port.NotTLS)
	case l.port.RefusePlain != nil:
		l.logPlain(c.RemoteAddr())
		l.port.RefusePlain(refusedConn{c.Conn, &c.ahead}, l.port.PlainReason)
	default:
		return nil
	}
	netio.Linger(c.Conn, lingerTimeout)
	return io.EOF
}

func (c *conn) handshake() (err error) {
	l := c.listener
	if c.tls, err = l.port.TLS.handshake(c.Conn, &c.ahead, &c.closed, c.listener.port.NoTickets); err == nil {
		return nil
	}
	switch {
	case errors.Is(err, net.ErrClosed): // this node closed the connection
	case tlsconfig.Abandoned(err):
		l.port.Log.Debug("client closed the connection during the TLS handshake",
			"protocol", l.port.Protocol, "peer", c.RemoteAddr().String())
	default:
		l.logRefusal(&l.tlsLog, "TLS handshake with a client failed", c.RemoteAddr(),
			tlsconfig.Explain(err))
		if !isTimeout(err) { // a TLS 1.3 client may be sending data instead of reading the alert
			netio.Linger(c.Conn, lingerTimeout)
		}
	}
	return io.EOF
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// Write implements net.Conn. It fails until a Read has succeeded, since the client speaks first.
func (c *conn) Write(b []byte) (int, error) {
	switch {
	case !c.opened.Load():
		return 0, errNotOpen
	case c.tls != nil:
		return c.tls.write(b)
	}
	return c.Conn.Write(b)
}

// CloseWrite shuts down the sending side of the connection.
func (c *conn) CloseWrite() error {
	if c.opened.Load() && c.tls != nil {
		return c.tls.closeWrite()
	}
	return netio.CloseWrite(c.Conn)
}

// Close closes the connection without waiting for the client.
func (c *conn) Close() error {
	if !c.closed.Swap(true) {
		c.listener.release(c)
		if c.opened.Load() && c.tls != nil {
			c.tls.notifyClose()
		}
	}
	return c.Conn.Close()
}

// RemoteAddr returns the client's address. For a listed proxy that has not reported one, it returns
// an address whose text is "IP:PORT (proxy)".
func (c *conn) RemoteAddr() net.Addr { return c.endpoints.Load().remote }

// LocalAddr returns the address that the client connected to, which may belong to a proxy.
func (c *conn) LocalAddr() net.Addr { return c.endpoints.Load().local }

// AnyOrigin returns the setting of the connection's port.
func (c *conn) AnyOrigin() bool { return c.listener.port.AnyOrigin }

// TLSInfo returns the details of the completed TLS handshake, or nil.
func (c *conn) TLSInfo() *netio.TLSInfo {
	if c.opened.Load() && c.tls != nil {
		return &c.tls.info
	}
	return nil
}

// SyscallConn returns the socket if reading from it is equivalent to calling Read. Only the reading
// goroutine may call it.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	socket, ok := c.Conn.(syscall.Conn)
	if !ok || !c.opened.Load() || c.tls != nil || len(c.ahead.data) > 0 {
		return nil, errNotSocket
	}
	return socket.SyscallConn()
}

// refusedConn is a plain-text connection, read from its first byte.
type refusedConn struct {
	net.Conn
	ahead *lookahead
}

func (c refusedConn) Read(b []byte) (int, error) { return c.ahead.Read(b) }
