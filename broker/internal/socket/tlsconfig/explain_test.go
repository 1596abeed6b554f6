package tlsconfig_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

// explainBoth runs a handshake and returns each side's explanation.
func explainBoth(t *testing.T, server, client *tls.Config) (onServer, onClient string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	far, err := l.Accept()
	must(t, err)
	defer far.Close()
	done := make(chan error)
	go func() {
		// A TLS 1.3 client learns of a rejected certificate only when it reads.
		_, err := tls.Client(near, client).Read(make([]byte, 1))
		_ = near.Close()
		done <- err
	}()
	_, err = tls.Server(far, server).Write([]byte{1})
	_, _ = io.Copy(io.Discard, far)
	return tlsconfig.Explain(err), tlsconfig.Explain(<-done)
}

func TestFailedHandshakesAreExplainedOnBothSides(t *testing.T) {
	ca, other := tlstest.NewCA(t, "ca"), tlstest.NewCA(t, "other\nca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "node").TLS},
		ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	early := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }
	serverOnly := func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }
	for _, c := range []struct {
		client             *tls.Config
		onServer, onClient string
	}{
		{ca.Client(), "presented no certificate", "requires a certificate"},
		{ca.Client(other.Issue(t, "a")), `"CN=a" was issued by "CN=other\nca"`, "does not trust the issuing CA"},
		{ca.Client(ca.Issue(t, "a", tlstest.Expired)), `"CN=a" expired at`, "as expired"},
		{ca.Client(ca.Issue(t, "a", early)), "is not valid until", "not yet valid"},
		{ca.Client(ca.Issue(t, "a", serverOnly)), "needs clientAuth", "rejected this node's certificate"},
		{other.Client(), "rejected this node's certificate", "not a trusted CA"},
		{&tls.Config{RootCAs: ca.Pool(), ServerName: "b"}, "a name that the certificate lists", `not valid for "b"`},
		{&tls.Config{ServerName: "b", MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
			"TLS 1.2 or later", "TLS 1.2 or later"},
		{&tls.Config{ServerName: "b", MaxVersion: tls.VersionTLS12,
			CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}}, "no cipher suite", "cipher suites"},
	} {
		onServer, onClient := explainBoth(t, server, c.client)
		if !strings.Contains(onServer, c.onServer) || !strings.Contains(onClient, c.onClient) {
			t.Errorf("got %q and %q, want %q and %q", onServer, onClient, c.onServer, c.onClient)
		}
	}
}
