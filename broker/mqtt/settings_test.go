package mqtt_test

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestQoS0KeepsTheNewestWithinItsBound(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("s", persistent).subscribe("t", 0).drop()
		c.connect("member", persistent).subscribe("$share/g/t", 0).drop()
		p := c.connect("p").publishLarge("t", 1, numbers(10), 4000)
		p.drain()
		c.api().Expect("GET", "/api/mqtt/sessions/%2F/s", "", 200, `"qos0_dropped":7`)
		c.dial("member", persistent).expectBodies("7 8 9")
		s := c.dial("s", persistent).expectBodies("7 8 9")
		p.publishLarge("t", 0, "large", 50_000).publish("t", 0, "small")
		s.expectBodies("large small")
		for i := range 500 {
			p.retain(fmt.Sprintf("r/%03d", i), fmt.Sprint(i))
		}
		p.drain()
		s.request(mqtt.Filter{Text: "r/#"}).publish("t", 0, "live").expectBodies(numbers(500) + " live")
	}, func(c *server.Config) { c.MQTT.MaxQoS0Bytes = 10_000 })
}

func TestLimitOnSubscriptionsNamesItsSetting(t *testing.T) {
	var log nodetest.Log
	run(t, func(c *cluster) {
		c.connect("s").request(append(filters(3), filters(1)...)...).expect("SUBACK 9 0x1 0x1 0x97 0x1")
		c.equal(log.Count("--mqtt-max-subscriptions"), 1)
	}, log.Capture, func(c *server.Config) { c.MQTT.MaxSubscriptions = 2 })
}

func TestStrictTextProtectsSubscribers(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s").subscribe("#", 0)
		c.connect("p").retain("a\n", "m").post(mqtt.Message{Topic: "t", QoS: 1, Properties: mqtt.Properties{}.WithUser("k", "\n")}).
			expect("PUBACK 1 0x90, PUBACK 2 0x99").because("--mqtt-text strict")
		c.connect("old", v311).publish("a\n", 1, "m").expect("closed")
		c.dial("w", will("m", 0), func(k *client) { k.hello.Login.Will.Topic = "a\n" }).expect("CONNACK 0x90, closed")
		c.equal(c.amqp().Publish("amq.topic", "a\n", false, false, amqp.Publishing{}), nil)
		s.publish("ü", 0, "m").expect("ü=m")
	}, func(c *server.Config) { c.MQTT.StrictText = true })
}

func TestConnectionsContinueWhenTheLevelRises(t *testing.T) {
	run(t, func(c *cluster) {
		nodes := c.Nodes
		upgrade := func(n *nodetest.Node) {
			n.Kill()
			n.Config.Cluster.MaxFeatureLevel = nil
			n.Restart()
			c.AwaitConvergence()
		}
		upgrade(nodes[0])
		upgrade(nodes[1])
		c.connect("offline", persistent).subscribe("t", 1).drop()
		s, member := c.connect("s", on(nodes[0])).subscribe("t", 1), c.connect("member", on(nodes[1])).subscribe("$share/g/t", 0)
		s.request(filters(2)...).unsubscribe("t/0").expect("SUBACK 9 0x1 0x1, UNSUBACK 9 0x0")
		s.publish("t", 0, "a").publish("t", 1, "b").expectBodies("a b")
		c.equal(c.queues(), 3)
		upgrade(nodes[2])
		c.AwaitFeatureLevel()
		c.equal(c.queues(), 6)
		pass(2 * time.Second)
		s.publish("t", 0, "c").publish("t", 1, "d").expectBodies("c d")
		member.expectBodies("a b c d")
		c.dial("offline", persistent).expectBodies("a b c d")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelMQTTQueues - 1)) })
}

func TestPrefetch(t *testing.T) {
	run(t, func(c *cluster) {
		clients := map[*client]int{c.connect("old", v311): 2, c.connect("new"): 2, c.connect("small", with(mqtt.ReceiveMaximum, 1)): 1}
		for k := range clients {
			k.subscribe("t", 1)
		}
		c.connect("p").publish("t", 1, numbers(5)).drain()
		for k, want := range clients {
			c.equal(len(k.receive()), want)
		}
	}, func(c *server.Config) { c.MQTT.Prefetch = 2 })
}

func TestMaxPacketSize(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect("p")
		announced, _ := k.got[0].Properties.Uint(mqtt.MaximumPacketSize)
		c.equal(announced, 2000)
		k.publishLarge("t", 0, "m", 1900).expect("")
		k.publishLarge("t", 0, "m", 2000).expect("DISCONNECT 0x95, closed")
	}, func(c *server.Config) { c.MQTT.MaxPacket = 2000 })
}

func TestUnauthorizedPublishesCanBeDropped(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", "", "", "")
		s := c.connect("s").subscribe("t", 0)
		c.connect("new", as("u")).publish("t", 0, "m").publish("t", 1, "m").expect("PUBACK 1 0x87")
		c.connect("old", as("u"), v311).publish("t", 0, "m").publish("t", 1, "m").publish("t", 2, "m").
			expect("PUBACK 1, PUBREC 2").answer(mqtt.Pubrel, 2).expect("PUBCOMP 2")
		s.expect("")
	}, func(c *server.Config) { c.MQTT.DropUnauthorized = true })
}

func TestTimestampsKeepMQTTFeatures(t *testing.T) {
	run(t, func(c *cluster) {
		ch := c.amqp()
		_, err := ch.QueueDeclare("q", true, false, false, false, nil)
		c.equal(err, nil)
		c.equal(ch.QueueBind("q", "t", "amq.topic", false, nil), nil)
		c.connect("p").retain("t", "m").drain()
		c.connect("s").request(mqtt.Filter{Text: "t"}).expectBodies("m")
		m, _, err := ch.Get("q", true)
		c.equal(err, nil)
		c.equal(m.Headers["timestamp_in_ms"] != nil, true)
	}, func(c *server.Config) { c.Broker.Timestamps = "missing" })
}

func TestDotsCanSeparateLevels(t *testing.T) {
	run(t, func(c *cluster) {
		clients := map[*client]int{}
		for filter, want := range map[string]int{"a/b/c": 1, "a.b/+": 1, "a/+": 0, "$share/x.y/a.b.c": 1, "+/g": 1} {
			k := c.connect(filter)
			k.subscribe(filter, 1)
			clients[k] = want
		}
		c.connect("p").publish("a/b.c", 1, "m").publish("spBv1.0/g", 1, "m").drain()
		for k, want := range clients {
			c.equal(len(k.receive()), want)
		}
	}, func(c *server.Config) { c.MQTT.Dots = "separator" })
}
