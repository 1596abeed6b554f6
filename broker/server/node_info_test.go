package server_test

import (
	"crypto/x509"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/server"
)

// Field reports 24 and 28.
func TestHealthChecksKnowTLSListeners(t *testing.T) {
	validFor := func(days int) tlstest.Change {
		return func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 0, days) }
	}
	ca := tlstest.NewCA(t, "ca", validFor(100))
	f := ca.Write(t, ca.Issue(t, "node", validFor(10)))
	s, _ := startOnLoopback(t, server.ClientTLS{CertFile: f.Cert, KeyFile: f.Key, ClientCAFile: f.CA})
	get := func(path string) string {
		return route{t: t, dial: dialTCP, tls: ca.Client()}.get(s.HTTPAddr(), "/api/"+path)
	}
	_, secure, _ := net.SplitHostPort(s.AMQPSAddr())
	_, plain, _ := net.SplitHostPort(s.AMQPAddr())
	expectText(t, get("health/checks/port-listener/"+secure), "200 OK")
	expectText(t, get("health/checks/port-listener/"+plain), "503 Service")
	expectText(t, get("health/checks/protocol-listener/amqps,https"), "200 OK")
	expectText(t, get("health/checks/certificate-expiration/1/weeks"), "200 OK")
	expectText(t, get("health/checks/certificate-expiration/2/weeks"), "503 Service", "CN=node")
	expectText(t, get("health/checks/certificate-expiration/1/years"), "503 Service", "CN=ca")
	expectText(t, get("overview"), `"port":`+secure+`,"protocol":"amqp/ssl"`)
}
