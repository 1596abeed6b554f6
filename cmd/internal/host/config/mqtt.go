package config

import (
	"cmp"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

// maxSessionExpiry is the longest finite interval that MQTT can express.
const maxSessionExpiry = (math.MaxUint32 - 1) * time.Second

// MQTT holds the settings for MQTT clients.
type MQTT struct {
	MQTTAddr             string   `name:"mqtt-addr" env:"WARREN_MQTT_ADDR" placeholder:"HOST:PORT" group:"MQTT" help:"Listen address for MQTT 3.1.1 and 5, also over WebSocket, such as 127.0.0.1:1883. Off by default."`
	MQTTSAddr            string   `name:"mqtts-addr" env:"WARREN_MQTTS_ADDR" placeholder:"HOST:PORT" group:"MQTT" help:"Listen address for MQTT over TLS, also over WebSocket, such as :8883. Needs --tls-cert or --tls-dir. Off by default."`
	MQTTMaxKeepAlive     Duration `name:"mqtt-max-keep-alive" env:"WARREN_MQTT_MAX_KEEP_ALIVE" default:"0s" group:"MQTT" help:"Keep-alive period for MQTT 5 clients that ask for a longer one or none, so that lost connections are noticed and their wills published. With 0s, every client gets the period that it asks for."`
	MQTTMaxSessionExpiry Duration `name:"mqtt-max-session-expiry" env:"WARREN_MQTT_MAX_SESSION_EXPIRY" default:"24h" group:"MQTT" help:"Longest time that an MQTT session and its messages are kept without a connection. Persistent 3.1.1 sessions are kept this long. Use the same value on all nodes."`
	MQTTMaxSubscriptions Count    `name:"mqtt-max-subscriptions" env:"WARREN_MQTT_MAX_SUBSCRIPTIONS" default:"65536" group:"MQTT" help:"Maximum number of subscriptions of one MQTT session."`
	MQTTMaxQoS0Bytes     Size     `name:"mqtt-max-qos0-bytes" env:"WARREN_MQTT_MAX_QOS0_BYTES" default:"32MiB" group:"MQTT" help:"Size of the messages that may wait for delivery at QoS 0 to one MQTT session or shared subscription. Beyond it, the oldest are dropped. Use the same value on all nodes."`
	MQTTText             string   `name:"mqtt-text" env:"WARREN_MQTT_TEXT" default:"lenient" group:"MQTT" help:"How to treat MQTT messages with control characters in their topic or properties: lenient accepts them, and strict refuses them. Some subscribers disconnect when they receive one."`
	MQTTDots             string   `name:"mqtt-dots" env:"WARREN_MQTT_DOTS" values:"literal,separator" placeholder:"MODE" group:"MQTT" help:"Meaning of a dot in an MQTT topic or filter: literal (a/b.c has the routing key a.b/c) or separator (it is the topic a/b/c with the key a.b.c, as in RabbitMQ). If unset, it is separator if the global parameter warren_rabbitmq_defaults is true. Use the same value on all nodes."`
	MQTTNoRetained       bool     `name:"mqtt-no-retained" env:"WARREN_MQTT_NO_RETAINED" group:"MQTT" help:"Deliver MQTT messages that have the retain flag, but do not retain them."`
	MQTTPrefetch         Count    `name:"mqtt-prefetch" env:"WARREN_MQTT_PREFETCH" default:"0" group:"MQTT" help:"Maximum number of unacknowledged deliveries to one MQTT client, up to 1024. With 0, it is 100 for MQTT 3.1.1 and 1024 for MQTT 5, whose clients may ask for fewer."`
	MQTTMaxPacketSize    Size     `name:"mqtt-max-packet-size" env:"WARREN_MQTT_MAX_PACKET_SIZE" default:"0" group:"MQTT" help:"Size of the largest packet that a connected MQTT client may send. With 0, only --max-message-size applies."`
	MQTTUnauthorized     string   `name:"mqtt-unauthorized" env:"WARREN_MQTT_UNAUTHORIZED" values:"disconnect,drop" default:"disconnect" group:"MQTT" help:"What follows a publish without permission at QoS 0 or in MQTT 3.1.1, which cannot report the refusal: disconnect the client, or drop the message as if it had been accepted."`
}

func (s *Serve) checkMQTT(c *check, usedBy map[string]string) {
	c.optionalAddress("mqtt", s.MQTTAddr, usedBy)
	c.optionalAddress("mqtts", s.MQTTSAddr, usedBy)
	if s.MQTTSAddr != "" && !s.clientTLS().Enabled() {
		c.add("mqtts-addr", "needs TLS for clients, which is off; see --tls-cert and --client-tls, or use --mqtt-addr")
	}
	c.oneOf("mqtt-dots", cmp.Or(s.MQTTDots, "literal"), "literal", "separator")
	c.oneOf("mqtt-text", s.MQTTText, "lenient", "strict")
	c.oneOf("mqtt-unauthorized", s.MQTTUnauthorized, "disconnect", "drop")
	c.count("mqtt-prefetch", s.MQTTPrefetch, 0, 1024)
	c.size("mqtt-max-packet-size", s.MQTTMaxPacketSize, 0, 1<<30)
	c.count("mqtt-max-subscriptions", s.MQTTMaxSubscriptions, 1, 1<<20)
	c.size("mqtt-max-qos0-bytes", s.MQTTMaxQoS0Bytes, 1<<10, 1<<40)
	c.seconds("mqtt-max-keep-alive", s.MQTTMaxKeepAlive)
	c.duration("mqtt-max-session-expiry", s.MQTTMaxSessionExpiry, time.Second)
	if d := s.MQTTMaxSessionExpiry.Duration; d > maxSessionExpiry {
		c.add("mqtt-max-session-expiry", "%v is above the maximum of %v", d, maxSessionExpiry)
	}
}

func (s *Serve) applyMQTT(config *server.Config) {
	config.MQTT = server.MQTT{Addr: s.MQTTAddr, TLSAddr: s.MQTTSAddr, MaxSessionExpiry: s.MQTTMaxSessionExpiry.Duration,
		MaxKeepAlive: s.MQTTMaxKeepAlive.Duration, MaxSubscriptions: s.MQTTMaxSubscriptions.N,
		MaxQoS0Bytes: uint64(s.MQTTMaxQoS0Bytes.Bytes), StrictText: s.MQTTText == "strict",
		Prefetch: s.MQTTPrefetch.N, MaxPacket: int(s.MQTTMaxPacketSize.Bytes), DropUnauthorized: s.MQTTUnauthorized == "drop",
		Dots: s.MQTTDots, NoRetained: s.MQTTNoRetained}
}
