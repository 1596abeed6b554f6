package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

func TestPortDetectsTLS(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, false)
	f := listen(t, Port{TLS: secure})
	if c, got, _ := f.send("POST /"); got != "POST /" || netio.TLSOf(c) != nil {
		t.Errorf("plain text: read %q with TLS details %v", got, netio.TLSOf(c))
	}
	old := ca.Client()
	old.MaxVersion = tls.VersionTLS12
	for config, want := range map[*tls.Config]netio.TLSInfo{
		old:                             {Version: "TLS 1.2"},
		ca.Client(ca.Issue(t, "alice")): {Version: "TLS 1.3", User: "alice"},
		ca.Client(ca.Issue(t, strings.Repeat("a", netio.MaxTLSUser+1))): {Version: "TLS 1.3"},
	} {
		client, server := f.connectTLS(config)
		want.Cipher = tls.CipherSuiteName(client.ConnectionState().CipherSuite)
		want.ServerName = client.ConnectionState().ServerName
		got := netio.TLSOf(server)
		if c := got.Certificate; config != old {
			if !strings.HasPrefix(c.Subject, "CN=a") || len(c.Subject) > netio.MaxTLSUser || c.Issuer != "CN=ca" ||
				!strings.Contains(c.Validity, "Z - ") {
				t.Errorf("the certificate is described as %+v", c)
			}
			want.Certificate = c
		}
		if *got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if _, err := server.SyscallConn(); err == nil {
			t.Error("a TLS connection offers its socket for reading")
		}
	}
}

func TestPlainConnectionOffersItsSocketOnceNothingIsBuffered(t *testing.T) {
	client, server := listen(t, Port{}).connect()
	_, _ = client.Write([]byte("ab"))
	for i, want := range []error{errNotSocket, errNotSocket, nil} {
		if i > 0 {
			_, _ = server.Read(make([]byte, 1))
		}
		if _, err := server.SyscallConn(); err != want {
			t.Errorf("after %d bytes: got %v, want %v", i, err, want)
		}
	}
}

func TestFailedHandshakeIsLoggedOnce(t *testing.T) {
	ca, other := tlstest.NewCA(t, "ca"), tlstest.NewCA(t, "other")
	secure, _ := newTLS(t, ca, true)
	old := ca.Client()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for want, config := range map[string]*tls.Config{
		"presented no certificate":         ca.Client(),
		"not a trusted CA":                 ca.Client(other.Issue(t, "a")),
		"expired at":                       ca.Client(ca.Issue(t, "a", tlstest.Expired)),
		"rejected this node's certificate": other.Client(),
		"TLS 1.2 or later":                 old,
		"exceeds 32 KiB":                   ca.Client(ca.Issue(t, strings.Repeat("a", maxHandshakeBytes))),
	} {
		f := listen(t, Port{TLS: secure})
		client, server := f.connect()
		if clientErr, serverErr := greet(tls.Client(client, config), server); clientErr == nil ||
			serverErr != io.EOF {
			t.Errorf("%s: got %v on the client and %v on the server", want, clientErr, serverErr)
		}
		f.expectLog(want)
	}
	if n := len(secure.computing); n != 0 {
		t.Errorf("%d handshakes still hold the semaphore", n)
	}
}

func TestWrongProtocolIsAnsweredAndLogged(t *testing.T) {
	refused := 0
	f := listen(t, Port{NotTLS: []byte("plain"), NoTLSReason: "no TLS here", Refused: func() { refused++ }})
	if _, read, answer := f.send("\x16\x03\x01"); read != "" || answer != "plain" || refused != 1 {
		t.Errorf("TLS: read %q, answered %q and counted %d", read, answer, refused)
	}
	f.expectLog("no TLS here")

	f = listen(t, Port{PlainReason: "use TLS", RefusePlain: func(c net.Conn, reason string) {
		_, _ = io.Copy(c, io.MultiReader(c, strings.NewReader(": "+reason)))
	}})
	for range 2 * maxWarnings {
		if _, read, answer := f.send("hello"); read != "" || answer != "hello: use TLS" {
			t.Fatalf("plain text: read %q and answered %q", read, answer)
		}
	}
	if n := len(f.log.Lines("use TLS")); n == 0 || n == 2*maxWarnings {
		t.Errorf("logged %d of %d refusals", n, 2*maxWarnings)
	}
}

func TestProbesAreNotLogged(t *testing.T) {
	secure, _ := newTLS(t, tlstest.NewCA(t, "ca"), true)
	f := listen(t, Port{TLS: secure, Proxies: loopback, RefusePlain: func(net.Conn, string) {}})
	f.send("")
	f.send("PROXY UNKNOWN\r\n")
	client, server := f.connect()
	_, _ = client.SetLinger(0), client.Close()
	_, reset := server.Read(make([]byte, 1))
	_, server = f.connect()
	_ = server.SetReadDeadline(time.Now())
	_, silent := server.Read(make([]byte, 1))
	if got := f.log.Lines(""); len(got) > 0 || reset == nil || !errors.Is(silent, os.ErrDeadlineExceeded) {
		t.Errorf("logged %q; the reads returned %v and %v", got, reset, silent)
	}
}

func TestStalledHandshakesDelayNoOtherClient(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, false)
	f := listen(t, Port{TLS: secure})
	var stalled []*conn
	ended := make(chan error)
	for range cap(secure.computing) + 1 {
		client, server := f.connect()
		_, _ = client.Write([]byte("\x16\x03\x01"))
		stalled = append(stalled, server)
		go func() { _, err := server.Read(make([]byte, 1)); ended <- err }()
	}
	f.connectTLS(ca.Client())
	for _, c := range stalled {
		_ = c.Close()
		if err := <-ended; err == nil {
			t.Error("a read succeeded without a handshake")
		}
	}
	if got := f.log.Lines(""); len(got) > 0 {
		t.Errorf("closing the connections logged %q", got)
	}
}

func TestSessionIsNotResumedAfterItsCAIsRemoved(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "ca")
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		secure, files := newTLS(t, ca, false)
		f := listen(t, Port{TLS: secure})
		config := ca.Client(ca.Issue(t, "alice"))
		config.ClientSessionCache, config.MaxVersion = tls.NewLRUClientSessionCache(1), version
		f.connectTLS(config)
		client, server := f.connectTLS(config)
		if !client.ConnectionState().DidResume || server.TLSInfo().User != "alice" {
			t.Fatalf("the session was not resumed, or lost its user: %+v", server.TLSInfo())
		}
		roots := secure.store.Roots()
		tlstest.WriteFile(t, files.CA, tlstest.NewCA(t, "other").CertPEM)
		for end := time.Now().Add(testTimeout); secure.store.Roots() == roots && time.Now().Before(end); {
			<-time.After(10 * time.Millisecond)
		}
		socket, server := f.connect()
		if _, err := greet(tls.Client(socket, config), server); err == nil {
			t.Errorf("the client was admitted as %+v", server.TLSInfo())
		}
		f.expectLog("not a trusted CA")
	}
}

// A client that dials several nodes abandons the other handshakes once the leader has answered.
func TestAbandonedHandshakeIsNoRefusal(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, false)
	for _, linger := range []int{-1, 0} { // 0 resets the connection
		refused := 0
		f := listen(t, Port{TLS: secure, Refused: func() { refused++ }})
		socket, server := f.connect()
		config := ca.Client()
		config.VerifyConnection = func(tls.ConnectionState) error {
			return errors.Join(socket.SetLinger(linger), socket.Close())
		}
		_, err := greet(tls.Client(socket, config), server)
		f.send(tlsSignature)
		if got := f.log.Lines(""); len(got) > 0 || refused > 0 || err != io.EOF {
			t.Errorf("logged %q and counted %d refusals; the read returned %v", got, refused, err)
		}
	}
}
