package config

import (
	"cmp"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/server"
)

// AMQP holds the limits that AMQP clients negotiate, and the properties that a node adds.
type AMQP struct {
	AMQPHeartbeat  Duration `name:"amqp-heartbeat" env:"WARREN_AMQP_HEARTBEAT" default:"60s" group:"Clients" help:"Heartbeat period to propose to AMQP clients, or 0s for none. A connection that is silent for three periods is closed. AMQP 0-9-1 clients may choose another period."`
	AMQPFrameMax   Size     `name:"amqp-frame-max" env:"WARREN_AMQP_FRAME_MAX" default:"128KiB" group:"Clients" help:"Largest frame size that an AMQP 0-9-1 client may choose, from 4KiB to 512KiB."`
	AMQPChannelMax Count    `name:"amqp-channel-max" env:"WARREN_AMQP_CHANNEL_MAX" default:"2047" group:"Clients" help:"Maximum number of channels of one AMQP 0-9-1 connection, up to 65535."`
	AMQPPrefetch   Count    `name:"amqp-prefetch" env:"WARREN_AMQP_PREFETCH" default:"0" group:"Clients" help:"Prefetch count of AMQP 0-9-1 consumers whose client sets none; 0 is unlimited."`

	ConsumerTimeoutResponse string `env:"WARREN_CONSUMER_TIMEOUT_RESPONSE" values:"close,cancel" placeholder:"MODE" group:"Clients" help:"How an AMQP 0-9-1 client learns that a delivery has timed out: close (its channel closes, as in RabbitMQ 4.2) or cancel (it gets basic.cancel, and its channel closes unless it subscribes again within 3s). If unset, it is cancel for py-amqp, which Celery uses, and close for other clients."`

	MessageTimestamps string `name:"message-timestamps" env:"WARREN_MESSAGE_TIMESTAMPS" values:"off,missing,overwrite" default:"off" group:"Clients" help:"Whether published messages get their time of arrival in the property timestamp and the header timestamp_in_ms: off, missing (keep the publisher's values) or overwrite. Use the same value on every node."`
}

func (s *Serve) checkAMQP(c *check) {
	c.seconds("amqp-heartbeat", s.AMQPHeartbeat)
	// A part of a large body can exceed its 256 KiB by one frame, and must fit a command of 1 MiB.
	c.size("amqp-frame-max", s.AMQPFrameMax, 4<<10, 512<<10)
	c.count("amqp-channel-max", s.AMQPChannelMax, 1, math.MaxUint16)
	c.count("amqp-prefetch", s.AMQPPrefetch, 0, math.MaxUint16)
	c.oneOf("consumer-timeout-response", cmp.Or(s.ConsumerTimeoutResponse, "close"), "close", "cancel")
	c.oneOf("message-timestamps", s.MessageTimestamps, "off", "missing", "overwrite")
}

// seconds checks a period that a protocol sends as 16 bits.
func (c *check) seconds(flag string, v Duration) {
	c.duration(flag, v, 0)
	if d := v.Duration; d%time.Second != 0 || d > math.MaxUint16*time.Second {
		c.add(flag, "%v is not a whole number of seconds up to %d", d, math.MaxUint16)
	}
}

func (s *Serve) applyAMQP(config *server.Config) {
	config.Broker.Timestamps = s.MessageTimestamps
	c := &config.AMQP
	c.Heartbeat, c.NoHeartbeat = uint16(s.AMQPHeartbeat.Duration/time.Second), s.AMQPHeartbeat.Duration == 0
	c.Prefetch, c.TimeoutResponse = uint16(s.AMQPPrefetch.N), amqp.TimeoutResponse(s.ConsumerTimeoutResponse)
	c.FrameMax, c.ChannelMax = uint32(s.AMQPFrameMax.Bytes), uint16(s.AMQPChannelMax.N)
}
