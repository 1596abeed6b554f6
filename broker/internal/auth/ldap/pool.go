package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// maxConnections limits the connections to one server.
const maxConnections = 32

var (
	errTimeout = errors.New("no answer from LDAP in time")
	errBusy    = errors.New("too many logins are waiting for LDAP")
)

// DialFunc opens a TCP connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// pool holds the connections to one server. Its channels are never closed.
type pool struct {
	url     *url.URL
	dial    DialFunc
	tls     *tls.Config // nil for plaintext
	timeout time.Duration
	busy    chan struct{} // has an item for each connection in use
	idle    chan connection
	binding chan struct{} // see serviceAccount.bind
}

type connection struct {
	ldap   *goldap.Conn
	socket net.Conn
}

func (c connection) close() {
	_ = c.socket.Close() // first, because the library waits for a blocked write
	_ = c.ldap.Close()
}

// within runs requests, and closes the socket if ctx ends first. The library's own timeout covers
// neither writes nor TLS handshakes.
func (c connection) within(ctx context.Context, requests func(*goldap.Conn) error) error {
	stop := context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	err := requests(c.ldap)
	if !stop() {
		return errTimeout
	}
	return err
}

// use runs requests on a connection that nothing else uses meanwhile. The caller has acquired p.busy.
func (p *pool) use(ctx context.Context, requests func(*goldap.Conn) error) error {
	c, err := p.take(ctx)
	if err != nil {
		return err
	}
	if err = c.within(ctx, requests); isFinal(err) {
		p.idle <- c
	} else {
		c.close()
	}
	return err
}

// take returns an idle connection that still works, or a new one. Testing it first means that a
// password is never sent to a server twice, which would count twice towards a lockout.
func (p *pool) take(ctx context.Context) (connection, error) {
	select {
	case c := <-p.idle:
		soon, cancel := context.WithTimeout(ctx, p.timeout/4)
		defer cancel()
		if c.within(soon, ping) == nil {
			return c, nil
		}
		c.close()
		p.closeIdle() // a restart or a firewall has probably ended them too
	default:
	}
	return p.connect(ctx)
}

// ping reads the root entry. Any result from the server will do.
func ping(conn *goldap.Conn) error {
	_, err := search(conn, "", goldap.ScopeBaseObject, anyEntry, 1, noAttributes)
	if e, ok := errors.AsType[*goldap.Error](err); ok && e.ResultCode < goldap.ErrorNetwork {
		return nil
	}
	return err
}

func (p *pool) connect(ctx context.Context) (connection, error) {
	socket, err := p.dial(ctx, "tcp", p.url.Host)
	if err != nil {
		return connection{}, err
	}
	stream, ldaps := socket, p.url.Scheme == "ldaps"
	if ldaps {
		secure := tls.Client(socket, p.tls)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = socket.Close()
			return connection{}, wrap("TLS handshake", err)
		}
		stream = secure
	}
	c := connection{goldap.NewConn(stream, ldaps), socket}
	// After a stray answer to StartTLS, the library does not notice a closed socket, and needs its own
	// timeout. That must come later than ours: during a handshake, it would block Close.
	c.ldap.SetTimeout(p.timeout + p.timeout/10)
	c.ldap.Start()
	if !ldaps && p.tls != nil {
		if err := c.within(ctx, func(conn *goldap.Conn) error { return conn.StartTLS(p.tls) }); err != nil {
			c.close()
			return connection{}, fmt.Errorf("StartTLS: %w", err)
		}
	}
	return c, nil
}

func (p *pool) closeIdle() {
	for {
		select {
		case c := <-p.idle:
			c.close()
		default:
			return
		}
	}
}
