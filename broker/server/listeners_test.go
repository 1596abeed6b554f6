package server_test

import (
	"crypto/tls"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestFurtherListenersChangeWhileTheNodeRuns(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca, https := tlstest.NewCA(t, "ca"), server.Listener{Protocol: "https", Addr: "n1:15671"}
		nodes := nodetest.Start(t, 1, func(c *server.Config) {
			c.ClientTLS, c.Listeners = clientTLS(t, ca, server.ClientTLSAllow), []server.Listener{https}
		})
		nodes.AwaitFeatureLevel()
		n, plain := nodes.Leader(), route{t: t, dial: nodes.Dialer("client")}
		secure := route{t: t, dial: plain.dial, tls: ca.Client()}
		expectText(t, plain.get(https.Addr, "/api/overview"), "requires TLS")
		if n.SetListeners([]server.Listener{{Protocol: "mqtt", Addr: "n1:1883"}, {Protocol: "gopher"}}) == nil {
			t.Error("an unknown protocol was accepted")
		}
		succeed(t, n.SetListeners([]server.Listener{https, {Protocol: "mqtt", Addr: "n1:1883"}}))
		expectText(t, plain.mqtt("n1:1883", mqtt.V5, nil), "code 0:")
		expectText(t, secure.get(https.Addr, "/api/health/checks/protocol-listener/mqtt"), `"status":"ok"`)
		succeed(t, n.SetListeners(nil))
		if _, err := plain.connect(t.Context(), "n1:1883"); err == nil {
			t.Error("the port is still open")
		}
	})
}

func TestLoginsAndTLSCanBeRestricted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		nodes := nodetest.Start(t, 1, nodetest.WithHTTP, nodetest.WithMQTT, func(c *server.Config) {
			c.ClientTLS, c.Broker.RefusedLogins = clientTLS(t, ca, server.ClientTLSAllow), []string{"password", "mqtt-anonymous"}
			c.ClientTLS.AMQPSAddr, c.ClientTLS.MinVersion, c.ClientTLS.MaxClientChain = "n1:5671", tls.VersionTLS13, 3
		})
		nodes.AwaitFeatureLevel()
		n, r := nodes.Leader(), route{t: t, dial: nodes.Dialer("client")}
		expectText(t, r.mqtt(n.MQTTAddr(), mqtt.V5, nil), "code 134:")
		expectText(t, r.get(n.HTTPAddr(), "/api/whoami"), "guest")
		first, old := ca.Intermediate(t, "first"), ca.Client(ca.Issue(t, "guest"))
		old.MaxVersion = tls.VersionTLS12
		issuedBy := func(chain ...*tlstest.CA) *tls.Config {
			pair := chain[0].Issue(t, "guest")
			for _, issuer := range chain {
				pair.TLS.Certificate = append(pair.TLS.Certificate, issuer.TLS.Leaf.Raw)
			}
			return ca.Client(pair)
		}
		for name, c := range map[string]struct {
			tls  *tls.Config
			sasl amqp.Authentication
		}{
			"admitted":   {issuedBy(first), &amqp.ExternalAuth{}},
			"long chain": {issuedBy(first.Intermediate(t, "second"), first), &amqp.ExternalAuth{}},
			"TLS 1.2":    {old, &amqp.ExternalAuth{}},
			"password":   {ca.Client(), &amqp.PlainAuth{Username: "guest", Password: "guest"}},
		} {
			r.tls = c.tls
			conn, err := r.amqp(n.AMQPSAddr(), c.sasl)
			if (err == nil) != (name == "admitted") {
				t.Errorf("%s: got the error %v", name, err)
			}
			if err == nil {
				succeed(t, conn.Close())
			}
		}
	})
}
