package mqtt_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// expectTrace checks that a trace of act contains the parts, in order, and no acknowledgement.
func (c *cluster) expectTrace(queue string, act func(), parts ...string) {
	c.Helper()
	inspection, err := c.Leader().Broker().Inspect(c.Context())
	c.equal(err, nil)
	vhost, _ := inspection.Vhost("/")
	ctx, cancel := context.WithTimeout(c.Context(), 4*time.Second)
	defer cancel()
	var out strings.Builder
	ended := make(chan error, 1)
	go func() {
		ended <- inspection.Follow(ctx, broker.Client{}, vhost, broker.FollowQuery{Queue: queue}, &out)
	}()
	pass(time.Millisecond)
	act()
	c.equal(<-ended, nil)
	rest, found := out.String(), false
	for _, part := range parts {
		if _, rest, found = strings.Cut(rest, part); !found || strings.Contains(rest, "acknowledged") {
			c.Errorf("want %s and no acknowledgement in\n%s", part, &out)
			return
		}
	}
}

func TestTraceExplainsWhatOnlyMQTTDoes(t *testing.T) {
	run(t, func(c *cluster) {
		p := c.connect("p").request(mqtt.Filter{Text: "own", QoS: 1, NoLocal: true})
		c.connect("small", with(mqtt.MaximumPacketSize, 200)).subscribe("big", 1)
		for qos := range uint8(2) {
			c.expectTrace("", func() { p.publish("own", qos, "m") }, `"dropped"`, "No Local")
			c.expectTrace("", func() { p.publish("big", qos, strings.Repeat("x", 300)) }, `"dropped"`, `"small"`, "maximum packet size")
		}
		c.expectTrace("", func() { p.retain("r", "m").retain("r", "") }, `"stored"`, "retained", `"deleted"`, "retained")
		c.expectTrace("", func() { c.connect("k", will("gone", 0)).drop() }, "the will of MQTT client 'k'")

		c.api().Must("PUT", "/api/queues/%2F/full", `{"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`)
		c.api().Must("POST", "/api/bindings/%2F/e/amq.topic/q/full", `{"routing_key":"full"}`)
		c.expectTrace("full", func() { p.publish("full", 2, "m") }, `"refused"`, "does not have capacity")
	})
}
