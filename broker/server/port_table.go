package server

import (
	"context"
	"net"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/listener"
	"github.com/warrenmq/warren/broker/internal/socket/refusal"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// portID identifies a row of portTable. Ports are opened, and their servers closed, in this order.
type portID int

const (
	nativePort portID = iota
	amqpsPort
	amqpPort
	mqttsPort
	mqttPort
	stompsPort
	stompPort
	streamsPort
	streamPort
	httpPort
	metricsPort
	portCount
)

// portSpec describes a port for clients.
type portSpec struct {
	name    string               // as in the flag --NAME-addr
	address func(*Config) string // "" disables the port
	// announced selects the address under which the cluster knows the port. With hostOnly, it is that
	// of another port, and supplies only the host.
	announced func(cluster.Addresses) string
	hostOnly  bool

	// plainAs and secureAs name the protocol in the node's report, without and with TLS. The port
	// does not serve a variant that has no name.
	plainAs, secureAs string
	securePort        portID // serves the protocol with TLS, if secureAs is ""
	title             string // names the protocol in refusals, if secureAs is ""
	tlsRemedy         string // tells a plain-text client how to use TLS
	notTLS            []byte // answers a TLS handshake that the port does not serve
	refusePlain       func(c net.Conn, reason string)
	noTickets         bool // see listener.Port

	messaging bool // Drain closes the port; see also Config.ListenWhenReady
	readOnly  bool // no client can make changes through the port

	serve func(*Server, *listener.Listener) // returns when the listener is closed
	close func(*Server, context.Context)    // ends the connections, also if the port is disabled; may be nil
}

const (
	tlsIsOff   = "TLS is off on this node; connect without TLS, or see --tls-cert and --client-tls"
	mqttNotTLS = "\x20\x03\x00\x81\x00" // CONNACK for a malformed packet; as long as a TLS record header
	httpNotTLS = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
)

// portTable drives listening, serving, closing, exposure warnings and the node's report.
var portTable = [portCount]portSpec{
	nativePort: {
		name: "native", plainAs: nodeinfo.Native, secureAs: nodeinfo.Native,
		tlsRemedy: "enable TLS in the client", refusePlain: refusal.Native,
		notTLS:    refusal.NativeReply(native.Head{}, tlsIsOff),
		address:   func(c *Config) string { return c.NativeAddr },
		announced: func(a cluster.Addresses) string { return a.Native },
		serve:     (*Server).serveNative,
		close:     func(s *Server, ctx context.Context) { s.native.Close(ctx) },
	},
	amqpsPort: {
		name: "amqps", messaging: true, secureAs: nodeinfo.AMQPS, hostOnly: true,
		tlsRemedy: "connect with amqps://", refusePlain: refusal.AMQP,
		address:   func(c *Config) string { return c.ClientTLS.AMQPSAddr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { _ = s.relay.Serve(l) },
	},
	amqpPort: {
		name: "amqp", messaging: true, plainAs: nodeinfo.AMQP, securePort: amqpsPort, title: "AMQP",
		notTLS: amqp091.ProtocolHeader[:], refusePlain: refusal.AMQP,
		address:   func(c *Config) string { return c.AMQPAddr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { _ = s.relay.Serve(l) },
		close:     func(s *Server, ctx context.Context) { s.amqp.close(ctx); s.relay.Close(ctx) },
	},
	mqttsPort: {
		name: "mqtts", messaging: true, secureAs: nodeinfo.MQTTS, hostOnly: true,
		tlsRemedy: "connect with mqtts:// or wss://", refusePlain: refusal.MQTT,
		address:   func(c *Config) string { return c.MQTT.TLSAddr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.mqtt.Serve(l) },
	},
	mqttPort: {
		name: "mqtt", messaging: true, plainAs: nodeinfo.MQTT, securePort: mqttsPort, title: "MQTT", hostOnly: true,
		notTLS: []byte(mqttNotTLS), refusePlain: refusal.MQTT,
		address:   func(c *Config) string { return c.MQTT.Addr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.mqtt.Serve(l) },
		close:     func(s *Server, ctx context.Context) { s.mqtt.Close(ctx) },
	},
	stompsPort: {
		name: "stomps", messaging: true, secureAs: nodeinfo.STOMPS, hostOnly: true,
		noTickets: true, // stomp.py corrupts its CONNECT if its other thread reads a ticket meanwhile
		tlsRemedy: "connect with TLS or wss://", refusePlain: refusal.STOMP,
		address:   func(c *Config) string { return c.STOMP.TLSAddr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.stomp.Serve(l) },
	},
	stompPort: {
		name: "stomp", messaging: true, plainAs: nodeinfo.STOMP, securePort: stompsPort, title: "STOMP", hostOnly: true,
		notTLS: refusal.STOMPError("this port does not use TLS"), refusePlain: refusal.STOMP,
		address:   func(c *Config) string { return c.STOMP.Addr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.stomp.Serve(l) },
		close:     func(s *Server, ctx context.Context) { s.stomp.Close(ctx) },
	},
	streamsPort: {
		name: "streams", messaging: true, secureAs: nodeinfo.Streams, hostOnly: true,
		tlsRemedy: "connect with rabbitmq-stream+tls://", refusePlain: refusal.Stream,
		address:   func(c *Config) string { return c.Stream.TLSAddr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.stream.Serve(l, nil) },
	},
	streamPort: {
		name: "stream", messaging: true, plainAs: nodeinfo.Stream, securePort: streamsPort, title: "the stream protocol", hostOnly: true,
		notTLS: refusal.StreamClose("this port does not use TLS"), refusePlain: refusal.Stream,
		address:   func(c *Config) string { return c.Stream.Addr },
		announced: func(a cluster.Addresses) string { return a.AMQP },
		serve:     func(s *Server, l *listener.Listener) { s.stream.Serve(l, nil) },
		close:     func(s *Server, ctx context.Context) { s.stream.Close(ctx) },
	},
	httpPort: {
		name: "http", plainAs: nodeinfo.HTTP, secureAs: nodeinfo.HTTPS,
		tlsRemedy: "connect with https://", notTLS: []byte(httpNotTLS),
		address:   func(c *Config) string { return c.HTTPAddr },
		announced: func(a cluster.Addresses) string { return a.HTTP },
		serve:     (*Server).serveWeb,
		close:     (*Server).closeWeb,
	},
	metricsPort: {
		name: "metrics", plainAs: nodeinfo.Metrics, secureAs: nodeinfo.MetricsTLS, hostOnly: true, readOnly: true,
		tlsRemedy: "connect with https://", notTLS: []byte(httpNotTLS),
		address:   func(c *Config) string { return c.Metrics.Addr },
		announced: func(a cluster.Addresses) string { return a.HTTP },
		serve:     (*Server).serveMetrics,
	},
}
