package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
)

// WithTLS encrypts every network connection with TLS, including those that [WithDialer] opens. A
// nil config trusts the system's certificate authorities.
//
// Unless config.ServerName is set, each node's certificate must be valid for the host that is
// dialled, which for a discovered member is its advertised address. Unless config has a session
// cache, the connection gets its own. The config must not be modified afterwards.
func WithTLS(config *tls.Config) Option {
	if config == nil {
		config = &tls.Config{}
	}
	return func(o *options) { o.tls, o.sessions = config, tls.NewLRUClientSessionCache(maxServers) }
}

// nodeSessions stores TLS sessions by address. crypto/tls stores them by server name, which several
// nodes may share although they cannot resume each other's sessions.
type nodeSessions struct {
	cache tls.ClientSessionCache
	addr  string
}

func (s nodeSessions) Get(string) (*tls.ClientSessionState, bool) { return s.cache.Get(s.addr) }

func (s nodeSessions) Put(_ string, state *tls.ClientSessionState) { s.cache.Put(s.addr, state) }

// secure performs the TLS handshake on conn, a network connection to addr. It closes conn if the
// handshake fails.
func (o *options) secure(ctx context.Context, conn net.Conn, addr string) (net.Conn, error) {
	config := o.tls.Clone()
	if config.ServerName == "" {
		config.ServerName = addr
		if host, _, err := net.SplitHostPort(addr); err == nil {
			config.ServerName = host
		}
		if config.ServerName == "" { // an address such as ":5670" dials the local host
			config.ServerName = "localhost"
		}
	}
	if config.ClientSessionCache == nil {
		config.ClientSessionCache = nodeSessions{o.sessions, addr}
	}
	socket := &batchingConn{Conn: conn}
	secured := tls.Client(socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		if mismatch := explainTLS(addr, err); mismatch != nil {
			return nil, mismatch
		}
		return nil, fmt.Errorf("%s: TLS handshake: %w", addr, err)
	}
	return &tlsConn{secured, socket}, nil
}

// explainTLS returns a *mismatchError if err shows that the TLS settings of the client and the node
// at addr do not match, and nil for any other error.
func explainTLS(addr string, err error) error {
	var (
		record    tls.RecordHeaderError
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   *tls.CertificateVerificationError
		alert     *net.OpError
	)
	text := ""
	switch {
	case errors.As(err, &record) && strings.HasPrefix(string(record.RecordHeader[:]), "AMQP"):
		return firstFrameError(addr, amqpGreeting, err)
	case errors.As(err, &record) && strings.HasPrefix(string(record.RecordHeader[:]), "HTTP"):
		return firstFrameError(addr, httpGreeting, err)
	case errors.As(err, &record):
		text = "does not use TLS; connect without TLS, or give the node a certificate"
	case errors.As(err, &authority):
		text = "has a certificate from an unknown authority; give the client the certificate of the CA that signed it"
	case errors.As(err, &host):
		text = fmt.Sprintf("has a certificate for another name (%v); add the name to the certificate, or set the TLS server name", host)
	case errors.As(err, &invalid):
		text = fmt.Sprintf("has an invalid certificate (%v); replace the certificate, or check the clocks", invalid.Err)
	case !errors.As(err, &alert) || alert.Op != "remote error": // crypto/tls does not export the type of a received alert
		return nil
	case strings.Contains(alert.Err.Error(), "certificate required"):
		text = "requires a client certificate; give the client one that the node's client CA signed"
	case strings.Contains(alert.Err.Error(), "certificate"):
		text = fmt.Sprintf("refused the client certificate (%v); use an unexpired one that the node's client CA signed", alert.Err)
	default:
		text = fmt.Sprintf("refused the TLS handshake (%v); the node's log gives the cause", alert.Err)
	}
	return &mismatchError{addr + " " + text, err}
}

// mismatchError reports that the client and a node disagree about TLS. Retrying is useless until
// one of them is reconfigured.
type mismatchError struct {
	text  string
	cause error
}

func (e *mismatchError) Error() string { return e.text }
func (e *mismatchError) Unwrap() error { return e.cause }

// tlsBatchBytes is the most plain text that is encrypted for one write to the socket.
const tlsBatchBytes = 256 << 10

// tlsConn is a TLS connection that writes many records at once and closes without blocking. Only
// one goroutine may write at a time.
type tlsConn struct {
	*tls.Conn
	socket *batchingConn
}

func (c *tlsConn) Write(b []byte) (written int, err error) {
	for written < len(b) {
		c.socket.hold()
		n, err := c.Conn.Write(b[written:min(written+tlsBatchBytes, len(b))])
		if flushErr := c.socket.flush(); err == nil {
			err = flushErr
		}
		if err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// Close omits the close_notify alert, since sending it blocks if the peer does not read. Frames
// carry their length, so the peer detects truncation without the alert.
func (c *tlsConn) Close() error { return c.socket.Close() }

// batchingConn joins the writes between hold and flush. crypto/tls writes each record of at most
// 16 KiB separately, and may also write while reading.
type batchingConn struct {
	net.Conn

	mu      sync.Mutex // held while writing, to keep records in order
	holding bool
	held    []byte
}

func (c *batchingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.holding {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *batchingConn) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holding = true
}

func (c *batchingConn) flush() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.held) > 0 {
		_, err = c.Conn.Write(c.held)
	}
	c.holding, c.held = false, c.held[:0]
	return err
}
