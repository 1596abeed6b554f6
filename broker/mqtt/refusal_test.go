package mqtt_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestBadPacketsCloseOnlyTheirConnection(t *testing.T) {
	run(t, func(c *cluster) {
		other := c.connect("other").subscribe("#", 0)
		for packet, code := range map[string]string{
			"\x30\xff\xff\xff\xff\x01":                      "0x81",
			"\x36\x06\x00\x01t\x00\x01\x00":                 "0x81", // QoS 3
			"\x30\x03\x00\x09t":                             "0x81",
			"\x30\xff\xff\xff\x7f":                          "0x95",
			"\x30\x07\x00\x01t\x03\x23\x00\x11":             "0x94",
			"\x30\x06\x00\x00\x03\x23\x00\x01":              "0x82", // an alias without a topic
			"\x30\x06\x00\x01t\x02\x0b\x01":                 "0x82", // a subscription identifier
			"\xd0\x00":                                      "0x82", // PINGRESP
			"\xe0\x07\x00\x05\x11\x00\x00\x00\x01":          "0x82", // a session expiry only at the end
			string(mqtt.Append(nil, mqtt.V5, &other.hello)): "0x82",
		} {
			k := c.connect("")
			_, _ = k.socket.Write([]byte(packet))
			k.expect("DISCONNECT " + code + ", closed")
		}
		other.send(mqtt.Packet{Type: mqtt.Pingreq}).answer(mqtt.Puback, 1).answer(mqtt.Pubrel, 1).answer(mqtt.Pubrec, 1).
			expect("PINGRESP, PUBCOMP 1 0x92, PUBREL 1 0x92")
	})
}

func TestRefusedConnections(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.connect(strings.Repeat("c", 233), as("/:root")).subscribe("t", 0).
			request(mqtt.Filter{Text: "$share/a\rb/t"}).expect("SUBACK 9 0x8f")
		for code, list := range map[string][]option{
			"0x86": {as("nobody"), as("u"), as("missing:root"), func(k *client) { k.hello.Login = &mqtt.Login{} }},
			"0x85": {func(k *client) { k.hello.Login.ClientID = strings.Repeat("c", 234) },
				func(k *client) { k.hello.Login.ClientID = "a\nb" }},
			"0x8c": {func(k *client) { k.hello.Properties = mqtt.Properties{}.WithText(mqtt.AuthMethod, "x") }},
			"0x97": {will(strings.Repeat("w", 64<<10-1), 0)},
		} {
			for _, o := range list {
				c.dial("k", o).expect("CONNACK " + code + ", closed")
			}
		}
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-connections", `{"value":1}`)
		c.dial("k").expect("CONNACK 0x97, closed").because("limit")
	})
}

func TestPermissions(t *testing.T) {
	run(t, func(c *cluster) {
		const names = `^(amq.topic|mqtt-subscription-[^r].*)$`
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", names, names, names)
		c.api().Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":"^d[.]{client_id}$","read":"^d[.]{client_id}$"}`)
		k := c.connect("a.b?", as("u")).request(mqtt.Filter{Text: "d/a."}, mqtt.Filter{Text: "d/a.b?"}, mqtt.Filter{Text: "$share/g/#"})
		k.expect("SUBACK 9 0x87 0x0 0x87").publish("d/a.b", 2, "m").publish("d/a.b?", 1, "m").expect("PUBREC 1 0x87, PUBACK 2, d/a.b?=m")
		for id, filter := range map[string]string{"#": "d/#", "*": "d/+", "r": "d/r"} {
			c.connect(id, as("u")).request(mqtt.Filter{Text: filter}).expect("SUBACK 9 0x87")
		}
		c.connect("k", as("u"), v311).publish("t", 1, "m").expect("closed")
		c.dial("k", as("u"), will("m", 0)).expect("CONNACK 0x87, closed")

		s, r := c.connect("s", persistent).subscribe("secret", 1), c.connect("r", persistent).subscribe("secret", 1)
		c.dial("s", as("u"), persistent).expect("CONNACK 0x87, closed")
		c.dial("r", as("u"), clean).expect("CONNACK 0x87, closed")
		s.expect("")
		r.expect("")
		c.api().Permit("%2F", "u", names, names, "")
		k.expect("DISCONNECT 0x87, closed")
	})
}

func TestSessionWithoutAQueueBelongsToItsUser(t *testing.T) {
	run(t, func(c *cluster) {
		for _, user := range []string{"meter", "other"} {
			c.api().PutUser(user, "")
			c.api().Permit("%2F", user, "", "amq.topic", "")
		}
		s, k := c.connect("s").subscribe("t", 0), c.connect("k", as("meter"), persistent)
		c.dial("k", as("other"), persistent).expect("CONNACK 0x87, closed").because("another user")
		c.dial("k", as("other"), clean).expect("CONNACK 0x87, closed")
		k.publish("t", 2, "a").expect("PUBREC 1")
		c.dial("k", as("meter"), persistent).expect("CONNACK present").publish("t", 2, "a").expect("PUBREC 1")
		c.dial("k", persistent).expect("CONNACK present").publish("t", 2, "b").expect("PUBREC 1")
		s.expect("t=a, t=b")
	})
}

func TestRevokedTopicEndsItsSubscribers(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", ".*", ".*", ".*")
		own, shared := c.connect("own", as("u")).subscribe("a", 0).subscribe("b", 0), c.connect("shared", as("u")).subscribe("$share/g/b", 0)
		kept := c.connect("kept", as("u")).subscribe("a", 0).subscribe("$share/g/a", 0)
		c.api().Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":"","read":"^a$"}`)
		own.expect("DISCONNECT 0x87, closed")
		shared.expect("DISCONNECT 0x87, closed")
		kept.expect("")
		c.api().Permit("%2F", "u", ".*", ".*", "^mqtt-")
		kept.expect("DISCONNECT 0x87, closed")
	})
}

func TestIncompletePacketsDelayOnlyTheirVhost(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhosts/other", "{}")
		c.api().Permit("other", webtest.Root, ".*", ".*", ".*")
		node, body := on(c.Followers()[0]), strings.Repeat("m", 1_000_000)
		packet := mqtt.Append(nil, mqtt.V5, &mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: "t", Payload: []byte(body)}})
		var stalled []*client
		for range 9 { // the last one exceeds the limit
			k := c.connect("", node)
			_, _ = k.socket.Write(packet[:len(packet)-1])
			stalled = append(stalled, k)
		}
		large := c.connect("large", node)
		go large.publish("t", 1, body)
		c.connect("small", node).publish("t", 1, "m").expect("PUBACK 1 0x10")
		c.connect("k", node, as("other:"+webtest.Root)).publish("t", 1, body).expect("PUBACK 1 0x10")
		large.expect("")
		var last *client
		for range 32 { // too many wait
			last = c.dial("", node)
			go last.publish("t", 0, body[:100_000])
			pass(50 * time.Millisecond)
		}
		last.expect("CONNACK, DISCONNECT 0x97, closed")
		pass(12 * time.Second)
		large.expect("PUBACK 1 0x10")
		stalled[0].expect("DISCONNECT 0x97, closed").because("incomplete")
	}, func(c *server.Config) { c.Broker.Watermarks.Budget = 64 << 20 })
}

func TestNothingIsAcknowledgedBeyondALimit(t *testing.T) {
	run(t, func(c *cluster) {
		c.policy("full", `{"max-length":1,"overflow":"reject-publish"}`)
		c.connect("full", persistent).subscribe("t", 1).drop()
		s, p, long := c.connect("s").subscribe("t", 0), c.connect("p"), strings.Repeat("t", 256)
		p.publish("t", 1, "a").publish(long, 1, "m").publish("t", 2, "b").expect("PUBACK 1, PUBACK 2 0x90, PUBREC 3 0x97").lastID--
		c.connect("old", v311).publish("t", 2, "c").publish("u", 1, "m").expect("closed")
		s.expect("t=a") // a refused QoS 2 message reaches no queue
		p.publish("u", 2, "m").expect("PUBREC 3 0x10").request(mqtt.Filter{Text: long}, mqtt.Filter{Text: "a#"}).expect("SUBACK 9 0x8f 0x8f")

		p.retain("r/1", "m").retain("r/2", "m").expect("PUBACK 4 0x10, PUBACK 5 0x10")
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-messages", `{"value":1}`)
		c.connect("full2").request(mqtt.Filter{Text: "r/#"}, mqtt.Filter{Text: "r/1", QoS: 1}).expect("SUBACK 9 0x0 0x1").drop()
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-topology-bytes", `{"value":100}`)
		p.retain("r/3", "m").retain("r/1", "").expect("PUBACK 6 0x97, PUBACK 7 0x10").because("max-topology-bytes")
		p.post(mqtt.Message{Topic: "r/3", Retain: true, Payload: []byte("m")}).expect("DISCONNECT 0x97, closed")
	})
}

func TestAlarmStopsOnlyPublishes(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("s", persistent).subscribe("t", 2).drop()
		p := c.connect("p").publish("t", 2, "a b")
		p.receive()
		c.memory.Store(2 * memoryLimit)
		c.Await("the alarm", c.Leader().Broker().Blocked)
		s := c.dial("s", persistent, with(mqtt.ReceiveMaximum, 1), will("m", 0)).expect("CONNACK present, t=a q2 2")
		s.publish("u", 1, "m").send(mqtt.Packet{Type: mqtt.Pingreq}).answer(mqtt.Pubrec, 2).expect("PINGRESP, PUBREL 2")
		s.answer(mqtt.Pubcomp, 2).expect("t=b q2 3")
		p.subscribe("x", 0)
		c.memory.Store(0)
		pass(3 * time.Second)
		s.expect("PUBACK 1 0x10")
	})
}

// Paho ignores a refusal in a SUBACK, and MQTT.js then forgets the subscription.
func TestSubscriptionBeyondALimitClosesTheConnection(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-consumers", `{"value":0}`)
		c.connect("s", persistent).request(mqtt.Filter{Text: "t"}).expect("DISCONNECT 0x97, closed").because("consumers")
		c.connect("old", v311).request(mqtt.Filter{Text: "t"}).expect("closed")
		c.api().Must("DELETE", "/api/vhost-limits/%2F/max-consumers", "")
		c.connect("p").publish("t", 1, "m").expect("PUBACK 1 0x10")
		c.dial("s", persistent).expect("CONNACK present").subscribe("t", 0)
	})
}

// MQTT.js never connects again after a CONNACK with an error.
func TestNodeWithoutALeaderSendsNoConnack(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		node := c.Followers()[0]
		c.Partition(node)
		k := c.dial("k", on(node))
		pass(15 * time.Second)
		k.expect("closed")
		c.Net.Heal()
	})
}

func TestUnusableDueTimeRefusesOnlyItsMessage(t *testing.T) {
	run(t, func(c *cluster) {
		queue, err := c.amqp().QueueDeclare("jobs", true, false, false, false, nil)
		c.equal(err, nil)
		c.api().Must("POST", "/api/bindings/%2F/e/amq.topic/q/"+queue.Name, `{"routing_key":"t"}`)
		c.policy("^jobs$", `{"deliver-at-header":"eta"}`)
		for _, header := range []string{"eta", "x-delay"} {
			for _, node := range []option{on(c.Leader()), on(c.Followers()[0])} {
				c.connect("", node).publish("t", 1, "m").expect("PUBACK 1").
					post(mqtt.Message{Topic: "t", QoS: 1, Properties: mqtt.Properties{}.WithUser(header, "soon")}).
					expect("PUBACK 2 0x83").publish("t", 1, "m").expect("PUBACK 3")
			}
		}
	})
}
