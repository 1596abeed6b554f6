package mqtt_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// This file tests what widely used programs do beyond the standard.

func TestUnacceptableTextIsDeadLetteredAfterTwoAttempts(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.policy("sqos1", `{"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"dead"}`)
		messages := []mqtt.Message{{Topic: "t/a\n", QoS: 1}, {Topic: "t/\uffff", QoS: 2}}
		if c.defaultVersion == mqtt.V5 {
			for _, properties := range []mqtt.Properties{mqtt.Properties{}.WithUser("k", "\x7f"), mqtt.Properties{}.WithUser("\t", ""),
				mqtt.Properties{}.WithText(mqtt.ContentType, "\u0085"), mqtt.Properties{}.WithText(mqtt.ResponseTopic, "\r"),
				property(mqtt.PayloadFormat, 1)} {
				messages = append(messages, mqtt.Message{Topic: "t/a", QoS: 1, Properties: properties})
			}
		}
		c.connect("s", persistent).subscribe("t/#", 2).drop()
		p := c.connect("p").subscribe("dead", 0)
		for _, m := range messages {
			m.Payload = []byte("bad \xff")
			p.post(m).publish("t/b", 1, "good").drain()
			for range 2 {
				s := c.dial("s", persistent)
				c.equal(len(s.receive()), 3)
				s.drop()
			}
			c.dial("s", persistent).expectBodies("good").drop()
			p.expectBodies("bad")
		}
	})
}

func TestLargeRetainedMessages(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		p := c.connect("p")
		for qos := range uint8(3) {
			body := bytes.Repeat([]byte{'a' + qos}, 1_500_000)
			if qos == 0 && c.defaultVersion == mqtt.V5 && !testing.Short() {
				body = make([]byte, 16<<20)
			}
			p.post(mqtt.Message{Topic: "devices", QoS: qos, Retain: true, Payload: body})
			pass(time.Second)
			p.drain()
			s := c.connect("s", clean).request(mqtt.Filter{Text: "#", QoS: 1})
			pass(time.Second)
			got := s.drain()
			c.equal(len(got) == 1 && got[0].Retain && bytes.Equal(got[0].Payload, body), true)
			s.drop()
		}
	})
}

func edited(edit func(connect []byte)) option { return func(k *client) { k.edit = edit } }

func TestBridgeGetsNoEchoAndKeepsRetain(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		bridge := c.connect("bridge", edited(func(b []byte) { b[4+b[3]] |= 0x80 })).subscribe("t/#", 1)
		bridge.publish("t/own", 0, "m").retain("$SYS/broker/connection/bridge/state", "1").expectBodies("")
		c.connect("p").retain("t/a", "m").publish("t/b", 0, "m")
		bridge.expect("t/a=m q1 2 retained, t/b=m")
	})
}

func TestStatusTopics(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhosts/other", "{}")
		c.api().Permit("other", webtest.Root, ".*", ".*", ".*")
		c.connect("elsewhere", as("other:"+webtest.Root))
		all, s := c.connect("all").subscribe("#", 0), c.connect("s").request(mqtt.Filter{Text: "$SYS/#", QoS: 1})
		got := s.drain()
		c.equal(len(got), 3)
		c.equal([]string{describe(got[0]), got[1].Topic, describe(got[2])},
			"[$SYS/broker/version=warren v retained $SYS/broker/uptime $SYS/broker/clients/connected=2 retained]")
		all.publish("$SYS/broker/version", 0, "forged").expect("").drop()
		pass(10 * time.Second)
		got = s.drain()
		c.equal([]any{len(got), strings.HasSuffix(string(got[0].Payload), " seconds"), describe(got[1])},
			"[2 true $SYS/broker/clients/connected=1]")
		c.equal(c.Leader().Machine().Totals().Published, 0)
	})
}

func TestOnlyVersion31IgnoresUnusedFlags(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		k := c.dial("k", edited(func(b []byte) { b[0] = 0x12 }))
		k.expect(map[mqtt.Version]string{mqtt.V31: "CONNACK", mqtt.V311: "closed", mqtt.V5: "CONNACK 0x81, closed"}[k.version])
	})
}

func TestUserNamesWithColons(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		const mac = "48:e1:e9:00:00:01"
		c.api().PutUser(mac, "")
		c.api().Must("PUT", "/api/vhosts/a:b", "{}")
		for _, vhost := range []string{"%2F", "a:b"} {
			c.api().Permit(vhost, mac, ".*", ".*", ".*")
		}
		for i, name := range []string{mac, "/:" + mac, ":" + mac, "a:b:" + mac} {
			c.connect(fmt.Sprint(i), as(name))
		}
		c.equal(c.Leader().Machine().MQTTSessions(1, nil).Len(), 3)
		c.dial("k", as("a:"+mac)).expect("CONNACK 0x86, closed")
	})
}

// MQTT.js ignores the server's Receive Maximum.
func TestBurstOfPublishesIsAccepted(t *testing.T) {
	run(t, func(c *cluster) {
		c.equal(len(c.connect("p").publish("t", 1, numbers(2000)).publish("t", 2, numbers(2000)).receive()), 4000)
	})
}

func TestPacketIDsSuppressNoMessageAfterARestore(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.connect("s", persistent).subscribe("t", 2).drop()
		c.connect("p", persistent).send(mqtt.Packet{Type: mqtt.Publish, ID: 7, Message: mqtt.Message{Topic: "u", QoS: 2}}).receive()
		backup := c.api().Do("GET", "/api/backup", "").Body
		c.Cluster = webtest.Start(c.T, nodetest.WithMQTT)
		c.AwaitFeatureLevel()
		c.api().Must("POST", "/api/restore", backup)
		pass(3 * time.Second)
		c.dial("p", persistent).publish("t", 2, numbers(10)).drain()
		s := c.dial("s", persistent)
		c.equal(describe(s.receive()[1]), "PUBREL 2") // the client may still hold that ID
		c.dial("s", persistent).expectBodies(numbers(10))
	})
}
