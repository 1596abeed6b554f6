package amqp_test

import (
	"math"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestLargestFrameAndChannelLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const frameMax = 512 << 10
		c := startVirtual(t, server.Config{AMQP: amqp.Config{FrameMax: frameMax, ChannelMax: math.MaxUint16}}).connect(t)
		c.Open(amqptest.Options{FrameMax: frameMax, ChannelMax: math.MaxUint16})
		ch := c.Channel(math.MaxUint16)
		ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true})
		ch.Consume("q", "c")
		for _, size := range []int{1, 1 << 20, 3 << 20} {
			body := strings.Repeat("x", size)
			ch.PutWith("", "q", body, amqp091.Properties{Headers: amqp091.Map{"large": strings.Repeat("h", 500_000)}})
			if got := ch.Deliver().Body; string(got) != body {
				t.Errorf("got a body of %d bytes, want %d", len(got), size)
			}
		}
	})
}
