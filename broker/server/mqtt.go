package server

import (
	"time"

	"github.com/warrenmq/warren/broker/mqtt"
)

// MQTT configures the ports for MQTT clients. The zero value disables both.
type MQTT struct {
	// Addr and TLSAddr are the listen addresses without and with TLS. An empty one disables that
	// listener. Both also serve WebSocket. TLSAddr needs Config.ClientTLS.
	Addr, TLSAddr string
	// Defaults apply to clients without a login or a vhost.
	Defaults ClientDefaults
	// MaxSessionExpiry limits how long a session outlives its connection; one day by default.
	MaxSessionExpiry time.Duration
	// MaxKeepAlive, unless 0, replaces a longer or missing keep-alive period of an MQTT 5 client.
	MaxKeepAlive time.Duration
	// MaxSubscriptions limits the subscriptions of a session; 65,536 by default.
	MaxSubscriptions int
	// MaxQoS0Bytes bounds what waits for a session or shared subscription at QoS 0; 32 MiB by default.
	MaxQoS0Bytes uint64
	// StrictText refuses messages with text for which a subscriber may close its connection.
	StrictText bool
	// Prefetch, unless 0, limits the unacknowledged deliveries of a client. At most 1,024 take effect.
	Prefetch int
	// MaxPacket, unless 0, limits the bytes of a connected client's packets.
	MaxPacket int
	// DropUnauthorized discards a forbidden publish that would otherwise close its connection.
	DropUnauthorized bool
	// Dots is "literal", or "separator" to read a dot in a topic or a filter as a slash. If it is "",
	// fsm.RabbitMQDefaultsParameter decides.
	Dots string
	// NoRetained delivers messages with the retain flag, but does not retain them.
	NoRetained bool
}

func (s *Server) newMQTT() *mqtt.Server {
	c := &s.config
	return mqtt.NewServer(mqtt.Config{
		Frontend:     c.frontendOptions(s.broker, s.holder, c.MQTT.Defaults, "mqtt-certificate"),
		FeatureLevel: s.machine.FeatureLevel, MaxMessage: c.AMQP.MaxMessage, Clients: s.machine.MQTTClients, Version: c.Cluster.Version,
		MaxSubscriptions: c.MQTT.MaxSubscriptions, MaxQoS0Bytes: c.MQTT.MaxQoS0Bytes, StrictText: c.MQTT.StrictText,
		Prefetch: c.MQTT.Prefetch, MaxPacket: c.MQTT.MaxPacket, DropUnauthorized: c.MQTT.DropUnauthorized,
		Dots: c.MQTT.Dots, NoRetained: c.MQTT.NoRetained,
		MaxSessionExpiry: c.MQTT.MaxSessionExpiry, MaxKeepAlive: c.MQTT.MaxKeepAlive, WebSocketOrigins: c.WebSocketOrigins})
}

// MQTTAddr returns the address of the MQTT listener, or "" if it is disabled.
func (s *Server) MQTTAddr() string { return s.ports.bound[mqttPort] }

// MQTTSAddr returns the address of the listener for MQTT over TLS, or "" if it is disabled.
func (s *Server) MQTTSAddr() string { return s.ports.bound[mqttsPort] }
