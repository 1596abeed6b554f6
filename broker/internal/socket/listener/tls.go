package listener

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/certname"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
)

// Limits of a TLS handshake.
const (
	maxHandshakeBytes     = 32 << 10 // from the client; crypto/tls alone would buffer ten times more
	handshakeWriteTimeout = 10 * time.Second
)

var errHandshakeSize = fmt.Errorf("the peer's handshake exceeds %d KiB; shorten its certificate chain",
	maxHandshakeBytes>>10)

// UserFunc returns the login name in a client's certificate.
type UserFunc func(*x509.Certificate) certname.User

// TLS runs the TLS handshakes of any number of ports. It is safe for concurrent use.
type TLS struct {
	// These optional limits must be set before the first handshake.
	MinVersion uint16
	MaxChain   int // certificates of a client, including the trusted CA

	store *tlsconfig.Store
	auth  tls.ClientAuthType // applies if the store has CAs
	user  UserFunc
	// computing is a semaphore for handshakes that are not waiting for their client. Without it,
	// thousands of reconnecting clients would delay Raft's heartbeats.
	computing chan struct{}

	mu     sync.Mutex // guards the fields below
	cert   *tls.Certificate
	config *tls.Config
}

// NewTLS returns a TLS that presents the store's certificate. If the store has CAs, clients are
// asked for a certificate from one of them, which is optional unless required is set.
func NewTLS(store *tlsconfig.Store, required bool, user UserFunc) *TLS {
	t := &TLS{store: store, auth: tls.VerifyClientCertIfGiven, user: user,
		computing: make(chan struct{}, runtime.GOMAXPROCS(0))}
	if required {
		t.auth = tls.RequireAndVerifyClientCert
	}
	return t
}

// WithClientAuth returns a TLS that treats clients' certificates in another way. The two share their
// files and limits, but no session.
func (t *TLS) WithClientAuth(auth tls.ClientAuthType) *TLS {
	return &TLS{MinVersion: t.MinVersion, MaxChain: t.MaxChain, store: t.store, auth: auth, user: t.user,
		computing: t.computing}
}

// current returns the configuration for the store's current files. Each configuration has its own
// session ticket keys, so no session is resumed after the files have changed.
func (t *TLS) current() *tls.Config {
	cert, roots := t.store.Certificate(), t.store.Roots()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cert == cert && t.config.ClientCAs == roots {
		return t.config
	}
	t.cert, t.config = cert, &tls.Config{Certificates: []tls.Certificate{*cert}, ClientCAs: roots,
		MinVersion: max(t.MinVersion, tls.VersionTLS12), VerifyConnection: t.checkChain, DynamicRecordSizingDisabled: true}
	if roots != nil { // otherwise verifying would use the system's CAs
		t.config.ClientAuth = t.auth
	}
	return t.config
}

func (t *TLS) checkChain(state tls.ConnectionState) error {
	short := func(chain []*x509.Certificate) bool { return len(chain) <= t.MaxChain }
	if t.MaxChain == 0 || len(state.VerifiedChains) == 0 || slices.ContainsFunc(state.VerifiedChains, short) {
		return nil
	}
	return errors.New("the client's certificate has more intermediate CAs than --tls-client-depth allows")
}

// handshake runs the server's side of a handshake, under the socket's read deadline.
func (t *TLS) handshake(socket net.Conn, ahead *lookahead, closed *atomic.Bool, noTickets bool) (*encrypted, error) {
	r := &records{Conn: socket, ahead: ahead,
		handshake: &handshakeIO{computing: t.computing, closed: closed, left: maxHandshakeBytes}}
	config := t.current()
	if noTickets {
		config = config.Clone()
		config.SessionTicketsDisabled = true
	}
	c := tls.Server(r, config)
	_ = socket.SetWriteDeadline(time.Now().Add(handshakeWriteTimeout))
	t.computing <- struct{}{}
	err := c.Handshake()
	<-t.computing
	if err != nil {
		return nil, err
	}
	r.handshake = nil
	_ = socket.SetWriteDeadline(time.Time{})
	return &encrypted{tls: c, records: r, socket: socket, info: t.describe(c.ConnectionState())}, nil
}

func (t *TLS) describe(state tls.ConnectionState) netio.TLSInfo {
	info := netio.TLSInfo{Version: tls.VersionName(state.Version),
		Cipher: tls.CipherSuiteName(state.CipherSuite), ServerName: state.ServerName}
	if len(state.VerifiedChains) > 0 {
		user := t.user(state.VerifiedChains[0][0])
		for _, name := range []string{user.Former, user.Name} {
			switch {
			case len(name) > netio.MaxTLSUser, name == info.User:
			case info.User == "":
				info.User = name
			default:
				info.OtherUser = name
			}
		}
		info.Certificate = describeCertificate(state.VerifiedChains[0][0])
	}
	return info
}

func describeCertificate(c *x509.Certificate) netio.CertificateInfo {
	clip := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), netio.MaxTLSUser)], "") }
	return netio.CertificateInfo{Subject: clip(certname.Format(c.RawSubject)), Issuer: clip(certname.Format(c.RawIssuer)),
		Validity: c.NotBefore.UTC().Format(time.RFC3339) + " - " + c.NotAfter.UTC().Format(time.RFC3339)}
}

// handshakeIO limits one handshake. Its methods release the handshake's place in the semaphore
// while they wait for the client.
type handshakeIO struct {
	computing chan struct{}
	closed    *atomic.Bool // set when this node closes the connection
	left      int          // bytes that the client may still send
}

func (h *handshakeIO) read(from *lookahead, b []byte) (int, error) {
	if h.left == 0 {
		return 0, errHandshakeSize
	}
	<-h.computing
	n, err := from.Read(b[:min(len(b), h.left)])
	h.computing <- struct{}{}
	h.left -= n
	if h.closed.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

func (h *handshakeIO) write(to net.Conn, b []byte) (int, error) {
	<-h.computing
	defer func() { h.computing <- struct{}{} }()
	return to.Write(b)
}
