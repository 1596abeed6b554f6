package shovel_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestReservedHeadersAreForwarded(t *testing.T) {
	sections := []byte{0, 0x53, 0xff}
	forward := func(members string) func(*testing.T, *route) {
		return func(t *testing.T, r *route) {
			bodies := []string{"small", strings.Repeat("large", 300_000)}
			for _, body := range bodies {
				r.from.PutWith("", "in", body, withHeaders(amqp091.Map{reserved.AMQP10: sections, reserved.AMQP10Modified: sections, reserved.MQTT: sections}))
			}
			r.start(members)
			r.home.awaitStatus(status{State: "running", Forwarded: len(bodies)})
			c := amqptest.On(t, r.destination.Dial(r.destination.Leader().AMQPAddr()))
			c.Open(amqptest.Options{Response: "\x00" + webtest.Root + "\x00" + webtest.Password,
				Capabilities: amqp091.Map{reserved.Capability: true}})
			ch, consume := c.Channel(1), &amqp091.BasicConsume{Queue: "out"}
			if strings.Contains(members, asCopy) {
				consume.Arguments = amqptest.Table(t, amqp091.Map{"x-stream-offset": "first"})
			}
			ch.Qos(10, false)
			ch.ConsumeWith(consume)
			for _, d := range ch.ExpectBodies(bodies...) {
				for _, name := range []string{reserved.AMQP10, reserved.AMQP10Modified, reserved.MQTT} {
					if v, _ := d.Headers().Lookup(name); v.Tag != 'x' || !bytes.Equal(v.Raw, sections) {
						t.Errorf("%s changed: %q", name, d.Headers())
					}
				}
			}
		}
	}
	onRoutes(t, everyRoute, forward(`"dest-add-forward-headers":true`))
	t.Run("stream copy", func(t *testing.T) { onStreams(t, forward(asCopy+`,"dest-queue-args":{"x-queue-type":"stream"}`)) })
}
