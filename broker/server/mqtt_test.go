package server_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// mqtt connects without a login, and describes the CONNACK.
func (r route) mqtt(address string, v mqtt.Version, properties mqtt.Properties) string {
	c, err := r.connect(r.t.Context(), address)
	succeed(r.t, err)
	defer c.Close()
	p := mqtt.Packet{Type: mqtt.Connect, Login: &mqtt.Login{ClientID: "a", CleanStart: true}}
	p.Properties = properties
	_, err = c.Write(mqtt.Append(nil, v, &p))
	succeed(r.t, err)
	in := mqtt.NewReader(c, 1024)
	in.Version = v
	succeed(r.t, in.Next(&p))
	text, _ := p.Properties.Bytes(mqtt.ReasonString)
	return fmt.Sprintf("code %d: %q", p.Reason, text)
}

func TestMQTTPortsFollowTheTLSSettings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		nodes := nodetest.Start(t, 1, nodetest.WithHTTP, nodetest.WithMQTT, func(c *server.Config) {
			c.ClientTLS, c.MQTT.TLSAddr = clientTLS(t, ca, ""), "n1:8883"
		})
		nodes.AwaitFeatureLevel()
		n, plain := nodes.Leader(), route{t: t, dial: nodes.Dialer("client")}
		secure := route{t: t, dial: plain.dial, tls: ca.Client()}
		expectText(t, secure.mqtt(n.MQTTSAddr(), mqtt.V5, nil), "code 0:")
		expectText(t, plain.mqtt(n.MQTTAddr(), mqtt.V5, nil), "code 135:", "to port 8883")
		for _, address := range []string{n.MQTTAddr(), n.MQTTSAddr()} {
			expectText(t, plain.mqtt(address, mqtt.V5, nil), "requires TLS")
			expectText(t, plain.mqtt(address, mqtt.V311, nil), `code 135: ""`)
			expectText(t, plain.mqtt(address, mqtt.V5, mqtt.Properties{}.WithUint(mqtt.MaximumPacketSize, 20)), `code 135: ""`)
			expectText(t, plain.get(address, "/mqtt"), "403", "wss://")
		}
		if _, err := secure.connect(t.Context(), n.MQTTAddr()); !errors.As(err, new(tls.RecordHeaderError)) {
			t.Errorf("TLS on the plain port: got %v, want an answer that is not TLS", err)
		}
		expectText(t, secure.get(n.HTTPAddr(), "/api/overview"), `"port":8883,"protocol":"mqtt/ssl"`)
		expectText(t, secure.get(n.HTTPAddr(), "/api/health/checks/protocol-listener/mqtts,mqtt"), `"missing":"mqtt"`)
	})
}

// A client without a user name is guest, who may log in only from this host.
func TestMQTTHonoursProxyHeaders(t *testing.T) {
	t.Parallel()
	config := nodetest.Loopback(t)
	config.MQTT.Addr, config.Cluster.SegmentBytes = "127.0.0.1:0", 1<<20
	config.ClientTLS.ProxyFrom = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	s := nodetest.Serve(t, config)
	from := func(ip string) string {
		return route{t: t, dial: dialTCP, header: "PROXY TCP4 " + ip + " 127.0.0.1 1 2\r\n"}.mqtt(s.MQTTAddr(), mqtt.V5, nil)
	}
	nodetest.Await(t, "a local client to be accepted", func() bool { return from("127.0.0.1") == `code 0: ""` })
	expectText(t, from("192.0.2.1"), "code 134:")
}

func TestMQTTSNeedsACertificate(t *testing.T) {
	config := nodetest.Loopback(t)
	config.MQTT.TLSAddr = "127.0.0.1:0"
	_, err := server.New(config)
	expectText(t, fmt.Sprint(err), "--mqtts-addr: needs TLS")
}

func TestMQTTPortCountsAsExposure(t *testing.T) {
	config := server.Config{MQTT: server.MQTT{Addr: ":1883"}}
	config.Broker.LoopbackUsers = []string{}
	expectText(t, config.Exposure(), "other hosts can log in with the password guest")
}
