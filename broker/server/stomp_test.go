package server_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

// stomp connects without a login, and returns the answer.
func (r route) stomp(address string) string {
	c, err := r.connect(r.t.Context(), address)
	succeed(r.t, err)
	defer c.Close()
	_, err = io.WriteString(c, "CONNECT\n\n\x00")
	succeed(r.t, err)
	answer, err := bufio.NewReader(c).ReadString(0)
	succeed(r.t, err)
	return answer
}

func TestSTOMPPortsFollowTheTLSSettings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		nodes := nodetest.Start(t, 1, nodetest.WithHTTP, nodetest.WithSTOMP, func(c *server.Config) {
			c.ClientTLS, c.STOMP.TLSAddr = clientTLS(t, ca, ""), "n1:61614"
		})
		n, plain := nodes.Leader(), route{t: t, dial: nodes.Dialer("client")}
		secure := route{t: t, dial: plain.dial, tls: ca.Client()}
		secure.tls.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		expectText(t, secure.stomp(n.STOMPSAddr()), "CONNECTED\n")
		if _, found := secure.tls.ClientSessionCache.Get(secure.tls.ServerName); found {
			t.Error("the port has sent a session ticket")
		}
		for _, address := range []string{n.STOMPAddr(), n.STOMPSAddr()} {
			expectText(t, plain.stomp(address), "ERROR\n", "requires TLS")
			expectText(t, plain.get(address, "/ws"), "403", "wss://")
		}
		expectText(t, secure.get(n.HTTPAddr(), "/api/overview"), `"port":61614,"protocol":"stomp/ssl"`)
	})
}

func TestSTOMPClientWithoutALoginIsConfinedLikeGuest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 1, nodetest.WithSTOMP, func(c *server.Config) { c.Broker.LoopbackUsers = nil })
		expectText(t, route{t: t, dial: nodes.Dialer("client")}.stomp(nodes.Leader().STOMPAddr()), "ERROR\n", "guest")
	})
}

func TestSTOMPSNeedsACertificate(t *testing.T) {
	config := nodetest.Loopback(t)
	config.STOMP.TLSAddr = "127.0.0.1:0"
	_, err := server.New(config)
	expectText(t, fmt.Sprint(err), "--stomps-addr: needs TLS")
}
