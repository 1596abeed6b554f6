package amqp10_test

import (
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestHeartbeatAppliesToBothVersions(t *testing.T) {
	for seconds, want := range map[uint16]wire.Condition{0: "", 5: wire.ResourceLimitExceeded, 600: ""} {
		run(t, func(c *cluster, s *session) {
			old, err := amqp091.Open(c.Dial(c.node.AMQPAddr()), amqp091.Config{Vhost: "/",
				SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: webtest.Root, Password: webtest.Password}}})
			c.ok(err)
			defer old.Close()
			c.equal(old.Config.Heartbeat.Seconds(), seconds)
			c.equal(s.opened.IdleTimeout.N, int(seconds)*500)
			s.pass(190 * time.Second)
			c.equal(s.closed, want, seconds)
		}, func(c *server.Config) { c.AMQP.Heartbeat, c.AMQP.NoHeartbeat = seconds, seconds == 0 })
	}
}
