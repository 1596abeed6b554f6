package server_test

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/server"
)

// The client dials the advertised host, and verifies the certificate for it.
func TestStreamClientWithTLSIsToldTheNameThatItSent(t *testing.T) {
	ca, config := tlstest.NewCA(t, "ca"), nodetest.Loopback(t)
	config.ClientTLS, config.Stream = clientTLS(t, ca, ""), server.Stream{TLSAddr: "127.0.0.1:0"}
	n := nodetest.Serve(t, config)
	secure := ca.Client()
	secure.ServerName = "localhost"
	socket, err := tls.Dial("tcp", n.StreamsAddr(), secure)
	succeed(t, err)
	c := streamtest.New(socket, time.Minute)
	defer c.Abort()
	properties, err := c.Open("guest", "guest", "/")
	succeed(t, err)
	if properties[1] != "localhost" {
		t.Errorf("got the properties %q, want the host localhost", properties)
	}
}
