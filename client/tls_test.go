package client

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// newCertificate returns a self-signed certificate for 127.0.0.1, and a pool that trusts it.
func newCertificate(t *testing.T, expires time.Time) ([]tls.Certificate, *x509.CertPool) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{NotAfter: expires, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, pool
}

// startSecureFake starts a fake cluster with TLS, and returns a config that trusts it.
func startSecureFake(t *testing.T, nodes int) (*fake, *tls.Config) {
	f := startFake(t, nodes)
	certificate, pool := newCertificate(t, time.Now().Add(time.Hour))
	for node := range nodes {
		f.serveTLS(node, &tls.Config{Certificates: certificate})
	}
	return f, &tls.Config{RootCAs: pool}
}

func TestTLSFollowsTheLeader(t *testing.T) {
	f, config := startSecureFake(t, 3)
	ctx, _, ch := connect(t, f, WithTLS(config))
	body := bytes.Repeat([]byte("0123456789"), 300_000)
	for _, leader := range []int{1, 0} {
		f.lead(leader)
		if _, err := ch.Publish(ctx, "", "q", Message{Body: body}); err != nil {
			t.Fatal(err)
		}
		if d, err := ch.Get(ctx, "q", false); err != nil || d == nil || !bytes.Equal(d.Body, body) {
			t.Fatalf("the body changed, or: %v", err)
		}
	}
}

func TestEachNodeResumesItsOwnSession(t *testing.T) {
	f, config := startSecureFake(t, 2)
	o := defaults()
	WithTLS(config)(&o)
	o.connectTimeout = time.Minute
	hello, err := o.hello(t.Context(), o.login)
	if err != nil {
		t.Fatal(err)
	}
	for i, node := range []int{0, 1, 0, 1} {
		f.lead(node)
		l, err := open(t.Context(), &o, f.addrs()[node], hello, nil)
		if err != nil {
			t.Fatal(err)
		}
		if resumed := l.conn.(*tlsConn).ConnectionState().DidResume; resumed != (i >= 2) {
			t.Errorf("connection %d: resumed is %v", i, resumed)
		}
		l.conn.Close()
	}
}

func TestTLSMismatchFailsDialAtOnce(t *testing.T) {
	valid, trusted := newCertificate(t, time.Now().Add(time.Hour))
	expired, trustedExpired := newCertificate(t, time.Now().Add(-time.Hour))
	for want, c := range map[string]struct{ node, client *tls.Config }{
		"unknown authority":   {&tls.Config{Certificates: valid}, &tls.Config{RootCAs: x509.NewCertPool()}},
		"for another name":    {&tls.Config{Certificates: valid}, &tls.Config{RootCAs: trusted, ServerName: "other"}},
		"invalid certificate": {&tls.Config{Certificates: expired}, &tls.Config{RootCAs: trustedExpired}},
		"requires a client certificate": {&tls.Config{Certificates: valid, ClientAuth: tls.RequireAnyClientCert},
			&tls.Config{RootCAs: trusted}},
		"refused the client certificate": {
			&tls.Config{Certificates: valid, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: trustedExpired},
			&tls.Config{RootCAs: trusted, Certificates: expired}},
	} {
		f := startFake(t, 1)
		f.serveTLS(0, c.node)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := Dial(ctx, f.addrs(), WithTLS(c.client))
		if err == nil || errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		cancel()
	}
}

// countingSocket counts writes.
type countingSocket struct {
	net.Conn
	writes atomic.Int64
}

func (c *countingSocket) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

func TestTLSJoinsRecordsAndClosesWithoutWriting(t *testing.T) {
	f, config := startSecureFake(t, 1)
	socket := new(countingSocket)
	o := defaults()
	WithTLS(config)(&o)
	WithDialer(func(ctx context.Context, addr string) (_ net.Conn, err error) {
		socket.Conn, err = dialTCP(ctx, addr)
		return socket, err
	})(&o)
	conn, err := o.connect(t.Context(), f.addrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	socket.writes.Store(0)
	incompleteFrame := append([]byte{0, 0, 0, 9, 0, 0xff, 0, 0}, make([]byte, 2*tlsBatchBytes-8)...)
	if n, err := conn.Write(incompleteFrame); n != len(incompleteFrame) || err != nil {
		t.Error(n, err)
	}
	if err := conn.Close(); err != nil || socket.writes.Load() != 2 {
		t.Errorf("%d writes to the socket, want 2; %v", socket.writes.Load(), err)
	}
}
