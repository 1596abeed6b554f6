package mqtt_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func (c *cluster) expectTrace(queue string, act func(), want ...string) {
	c.Helper()
	webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{Queue: queue}, act, want...)
}

func TestTraceExplainsWhatOnlyMQTTDoes(t *testing.T) {
	run(t, func(c *cluster) {
		p := c.connect("p").request(mqtt.Filter{Text: "own", QoS: 1, NoLocal: true})
		c.connect("small", with(mqtt.MaximumPacketSize, 200)).subscribe("big", 1)
		for qos := range uint8(2) {
			c.expectTrace("", func() { p.publish("own", qos, "m") }, "stored", "delivered", "dropped amq.topic/own: not sent")
			c.expectTrace("", func() { p.publish("big", qos, strings.Repeat("x", 300)) }, "stored", "delivered", "maximum packet size")
		}
		c.expectTrace("", func() { p.retain("r", "m").retain("r", "") }, "stored amq.topic/r: retained", "deleted")
		c.expectTrace("", func() { c.connect("k", will("gone", 0)).drop() }, "the will of MQTT client 'k'", "unroutable")

		c.api().Must("PUT", "/api/queues/%2F/full", `{"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`)
		c.api().Must("POST", "/api/bindings/%2F/e/amq.topic/q/full", `{"routing_key":"full"}`)
		c.expectTrace("full", func() { p.publish("full", 2, "m") }, "refused amq.topic/full: queue 'full'")
	})
}

func TestTraceShowsASubscribersRefusal(t *testing.T) {
	run(t, func(c *cluster) {
		p, s := c.connect("p"), c.connect("s").subscribe("t", 2)
		for qos, kind := range map[uint8]mqtt.Type{1: mqtt.Puback, 2: mqtt.Pubrec} {
			for reason, want := range map[mqtt.Reason]string{mqtt.NoMatchingSubscribers: "acknowledged",
				mqtt.InvalidPayloadFormat: "dropped amq.topic/t: the client refused it with reason code 0x99"} {
				c.expectTrace("", func() {
					p.publish("t", qos, "m")
					packets := s.receive()
					s.send(mqtt.Packet{Type: kind, ID: packets[len(packets)-1].ID, Reason: reason})
				}, "stored", "delivered", want)
			}
		}
	})
}

func TestTraceShowsWhatTheClientsNodeDiscards(t *testing.T) {
	run(t, func(c *cluster) {
		p := c.connect("p")
		twice := mqtt.Packet{Type: mqtt.Publish, ID: 99, Message: mqtt.Message{Topic: "a/b", QoS: 2}}
		c.expectTrace("", func() { p.send(twice).send(twice) }, "unroutable", "duplicate amq.topic/a.b")
		c.expectTrace("", func() { p.publish("$SYS/broker/version", 0, "m") }, "refused amq.topic/")
		c.expectTrace("", func() { p.publish("t", 1, strings.Repeat("x", 101)) }, "refused amq.topic/t: the message exceeds")
		c.expectTrace("", func() { p.publish("t/#", 0, "m") }, "gap /: the broker closed the connection")
		c.expectTrace("", func() { c.connect("idle").drop() })
	}, func(c *server.Config) { c.AMQP.MaxMessage = 100 })
}
