package transport

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// trustCheckInterval is how often open connections are checked against the current CAs.
	trustCheckInterval = time.Second
	// maxVerified bounds the cache of verified certificates. A cluster has one per node.
	maxVerified = 64
)

// TLS configures mutual TLS on the Raft port. The fields mean the same as those of cluster.TLS.
type TLS struct {
	Certificate func() *tls.Certificate
	Roots       func() *x509.CertPool
	Dial        bool   // outbound connections use TLS
	Require     bool   // inbound connections must use TLS
	Mismatch    string // explains a certificate from another CA; "" if the credentials come from files
}

// credentials holds what derives from one certificate and one set of CAs. Session tickets and their
// keys belong to it, so no session is resumed after either has changed.
type credentials struct {
	certificate    *tls.Certificate
	roots          *x509.CertPool
	client, server *tls.Config

	mu       sync.Mutex                  // guards verified
	verified map[string]*peerCertificate // by the encoded leaf
}

// peerCertificate is a certificate chain that was verified against a set of CAs.
type peerCertificate struct {
	chain      []*x509.Certificate // as presented, leaf first
	roots      *x509.CertPool
	verifiedAt time.Time
	expires    time.Time // when the first certificate on the path to the CA expires
}

func newCredentials(certificate *tls.Certificate, roots *x509.CertPool, nodeID string) *credentials {
	c := &credentials{certificate: certificate, roots: roots, verified: map[string]*peerCertificate{}}
	common := &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		DynamicRecordSizingDisabled: true,
		// Each relayed client costs a key exchange, even in a resumed session. With P-256, opening a
		// stream takes a third less CPU time than with the default, X25519MLKEM768.
		CurvePreferences: []tls.CurveID{tls.CurveP256},
		// VerifyConnection also runs for resumed sessions.
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := c.verify(state.PeerCertificates)
			return err
		},
	}
	c.server = common.Clone()
	c.server.Certificates = []tls.Certificate{*certificate}
	c.server.ClientAuth, c.server.ClientCAs = tls.RequireAndVerifyClientCert, roots

	c.client = common.Clone()
	c.client.InsecureSkipVerify = true // VerifyConnection checks the chain, but no host name
	c.client.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	c.client.NextProtos = []string{callerProtocol + nodeID}
	// Send the certificate even if the peer does not list its CA, so that the peer can say so.
	c.client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return certificate, nil
	}
	return c
}

// verify checks a peer's chain now. Results are cached, because each relayed client opens a
// connection.
func (c *credentials) verify(chain []*x509.Certificate) (*peerCertificate, error) {
	if len(chain) == 0 {
		return nil, errNoCertificate
	}
	now := time.Now()
	c.mu.Lock()
	known := c.verified[string(chain[0].Raw)]
	c.mu.Unlock()
	if known != nil && now.Before(known.expires) {
		return known, nil
	}
	p, err := verifyChain(chain, c.roots, now)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.verified) >= maxVerified {
		clear(c.verified)
	}
	c.verified[string(chain[0].Raw)] = p
	return p, nil
}

// verifyChain requires server authentication of both ends, so that a user's certificate admits no
// node even if the same CA has signed it.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, at time.Time) (*peerCertificate, error) {
	opt := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: at,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for _, c := range chain[1:] {
		opt.Intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(opt)
	if err != nil {
		return nil, err
	}
	first := slices.MinFunc(paths[0], func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return &peerCertificate{chain: chain, roots: roots, verifiedAt: at, expires: first.NotAfter}, nil
}

// tlsLayer performs the TLS handshakes of a node and tracks the resulting connections. It is safe
// for concurrent use.
type tlsLayer struct {
	TLS
	nodeID string

	mu      sync.Mutex // guards the fields below
	current *credentials
	conns   map[*tlsConn]*peerCertificate
}

func newTLSLayer(opt TLS, nodeID string) *tlsLayer {
	return &tlsLayer{TLS: opt, nodeID: nodeID, conns: map[*tlsConn]*peerCertificate{}}
}

func (l *tlsLayer) credentials() *credentials {
	certificate, roots := l.Certificate(), l.Roots()
	if roots == nil { // crypto/x509 would trust the system's CAs
		roots = x509.NewCertPool()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.current; c == nil || c.certificate != certificate || c.roots != roots {
		l.current = newCredentials(certificate, roots, l.nodeID)
	}
	return l.current
}

// dial performs the handshake of an outbound connection. If the peer rejects this node's
// certificate, the error appears at the first read.
func (l *tlsLayer) dial(raw net.Conn) (net.Conn, error) {
	c, s := l.credentials(), &socket{Conn: raw}
	return l.handshake(c, s, tls.Client(s, c.client))
}

// accept performs the handshake of an inbound connection whose first bytes were already read.
func (l *tlsLayer) accept(raw net.Conn, read []byte) (net.Conn, error) {
	c, s := l.credentials(), &socket{Conn: raw, unread: read}
	return l.handshake(c, s, tls.Server(s, c.server))
}

func (l *tlsLayer) handshake(c *credentials, s *socket, conn *tls.Conn) (net.Conn, error) {
	if err := conn.Handshake(); err != nil {
		return nil, err
	}
	p, err := c.verify(conn.ConnectionState().PeerCertificates)
	if err != nil {
		return nil, err
	}
	secured := &tlsConn{Conn: s.Conn, socket: s, tls: conn, onClose: l.forget}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[secured] = p
	return secured, nil
}

func (l *tlsLayer) forget(c *tlsConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// closeUntrusted closes the connections whose peer's CA has been removed, and returns their number.
// A certificate that has only expired since its handshake keeps its connections.
func (l *tlsLayer) closeUntrusted() int {
	roots := l.credentials().roots
	var untrusted []*tlsConn
	results := map[*peerCertificate]*peerCertificate{} // nil if no longer trusted
	l.mu.Lock()
	for c, p := range l.conns {
		if p.roots == roots {
			continue
		}
		again, checked := results[p]
		if !checked {
			again, _ = verifyChain(p.chain, roots, p.verifiedAt)
			results[p] = again
		}
		if again == nil {
			untrusted = append(untrusted, c)
		} else {
			l.conns[c] = again
		}
	}
	l.mu.Unlock()
	for _, c := range untrusted {
		_ = c.Close()
	}
	return len(untrusted)
}

// WatchTrust closes connections whose peer's CA has been removed, until the node closes. It returns
// at once if TLS is off.
func (s *Streams) WatchTrust() {
	if s.tls == nil {
		return
	}
	tick := time.NewTicker(trustCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
		if n := s.tls.closeUntrusted(); n > 0 {
			s.opt.Logger.Info("closed connections with nodes whose CA was removed", "connections", n)
		}
	}
}
