package mqtt_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestQoS0EvictsNothing(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.policy(".*", `{"max-length":10}`)
		c.connect("s", persistent).subscribe("cmd", 1).subscribe("tele", 0).drop()
		c.connect("member", persistent).subscribe("$share/g/cmd", 1).drop()
		c.connect("p").publish("cmd", 1, "open").publish("tele", 1, numbers(15)).publish("cmd", 0, numbers(15)).drain()
		c.dial("s", persistent).expectBodies("open " + numbers(15) + " " + numbers(15))
		c.equal(len(c.dial("member", persistent).drain()), 16)
	})
}

func TestStalledQoS0SubscribersDoNotFillTheirVhost(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		const limit = 2_000_000
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-stored-bytes", fmt.Sprintf(`{"value":%d}`, limit))
		c.connect("stalled", clean).subscribe("t", 0).stall()
		c.connect("member", persistent).subscribe("$share/g/t", 0).drop()
		healthy, p := c.connect("healthy", clean).subscribe("t", 0).subscribe("u", 1), c.connect("p")
		for range 12 {
			p.publishLarge("t", 0, numbers(50), 10_000)
			healthy.expectBodies(numbers(50))
		}
		p.publishLarge("u", 1, "m", limit/2).expect("PUBACK 1")
		healthy.expectBodies("m")
		c.equal(c.Leader().Machine().Totals().Messages <= limit/10_000, true)
	})
}

func TestOfflineSessionsLeaveCapacityForConnectedOnes(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-messages", `{"value":32}`)
		p := c.connect("p")
		for i := range 17 { // each takes half of what is free, and at least an equal part
			name := fmt.Sprint("offline", i)
			c.connect(name, persistent).subscribe(name, 0).drop()
			p.publish(name, 0, numbers(32/(i+1)))
		}
		healthy := c.connect("healthy", clean).subscribe("t", 0)
		p.publish("t", 0, numbers(3))
		healthy.expectBodies(numbers(3))
	})
}

func TestStalledQoS0SubscribersLeaveMemoryForOtherLargeDeliveries(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		const size = 1_500_000 // five fill the memory for deliveries of this size
		reliable, p := c.connect("reliable").subscribe("u", 1), c.connect("p")
		for i := range 8 {
			c.connect(fmt.Sprint("stalled", i), clean, on(c.Nodes[i%len(c.Nodes)])).subscribe("t", 0).stall()
		}
		p.publish("t", 0, "last").publishLarge("t", 0, "unread", size)
		pass(time.Second)
		p.publishLarge("u", 1, "a b", size)
		pass(time.Second)
		reliable.expectBodies("a b")

		healthy := c.connect("healthy", clean).subscribe("v", 0)
		p.publishLarge("v", 0, "c", size)
		pass(70 * time.Second) // the stalled clients are disconnected in turn
		healthy.expectBodies("c")
	}, func(config *server.Config) { config.Broker.Watermarks.Budget = 128 << 20 })
}

// The delivery needs more memory than the stalled subscribers leave, and more than the reserve.
func TestStalledQoS0SubscribersGiveWayToALargerDelivery(t *testing.T) {
	for name, to := range map[string]struct {
		vhost     string
		qos       uint8
		newLeader bool
	}{
		"same vhost":           {vhost: "/", qos: 1},
		"other vhost":          {vhost: "other", qos: 1},
		"other vhost at QoS 0": {vhost: "other"},
		"new leader":           {vhost: "other", qos: 1, newLeader: true},
	} {
		t.Run(name, func(t *testing.T) {
			eachVersion(t, func(c *cluster) {
				c.api().Must("PUT", "/api/vhosts/other", "{}")
				c.api().Permit("other", webtest.Root, ".*", ".*", ".*")
				user := as(to.vhost + ":" + webtest.Root)
				s, p := c.connect("s", user).subscribe("u", to.qos), c.connect("p", user)
				for i := range 6 {
					c.connect(fmt.Sprint("stalled", i), clean, on(c.Nodes[i%len(c.Nodes)])).subscribe("t", 0).stall()
				}
				c.connect("sensor").publish("t", 0, "last").publishLarge("t", 0, "unread", 2_000_000)
				if to.newLeader {
					pass(time.Second)
					c.equal(c.Leader().Node().TransferLeadership(c.Context()), nil)
				}
				pass(4 * time.Second)
				p.publishLarge("u", to.qos, "a", 4_000_000)
				pass(1500 * time.Millisecond)
				s.expectBodies("a")
			}, func(config *server.Config) { config.Broker.Watermarks.Budget = 128 << 20 })
		})
	}
}

func TestSubscriberThatStallsAfterALargeQoS0MessageStays(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", clean).subscribe("t", 0), c.connect("p")
		p.publishLarge("t", 0, "read", 2_000_000)
		s.expectBodies("read").stall()
		p.publishLarge("t", 0, numbers(40), 100_000)
		for i := range 8 { // some of their deliveries wait for memory
			c.connect(fmt.Sprint("stalled", i), clean).subscribe("u", 1).stall()
		}
		p.publish("u", 1, "last").publishLarge("u", 1, "unread", 2_000_000)
		pass(5 * time.Second)
		_, connected := c.Leader().Machine().MQTTSession(1, "s")
		c.equal(connected, true)
	}, func(config *server.Config) { config.Broker.Watermarks.Budget = 128 << 20 })
}

func TestDisconnectingAStalledSubscriberIsLogged(t *testing.T) {
	var log nodetest.Log
	run(t, func(c *cluster) {
		c.connect("stalled").subscribe("t", 0).stall()
		c.connect("p").publishLarge("t", 0, numbers(20), 100_000)
		pass(35 * time.Second)
		c.equal(log.Count("closing connection", "does not read"), 1)
	}, log.Capture)
}

func TestBurstAtQoS0PassesAPolicy(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.policy(".*", `{"max-length":100}`)
		s := c.connect("s", clean).subscribe("t", 0)
		c.connect("p").publish("t", 0, numbers(3000))
		s.expectBodies(numbers(3000))
	})
}

func TestFullQueuesDoNotRefuseRetainedQoS0(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.policy(".*", `{"max-length":5,"overflow":"reject-publish"}`)
		c.api().Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		c.api().Must("POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routing_key":"t"}`)
		c.connect("offline", persistent).subscribe("t", 1).drop()
		s, p := c.connect("s").subscribe("t", 0), c.connect("p")
		for body := range strings.FieldsSeq(numbers(10)) {
			p.post(mqtt.Message{Topic: "t", Retain: true, Payload: []byte(body)}).expect("")
		}
		s.expectBodies(numbers(10)).request(mqtt.Filter{Text: "t"}).expectBodies("9")
	})
}

func TestQoS0PassesUnacknowledgedMessages(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		for qos := uint8(1); qos <= 2; qos++ {
			s := c.connect("s", clean, with(mqtt.ReceiveMaximum, 100)).subscribe("jobs", qos).subscribe("t", 0).subscribe("$share/g/u", 0)
			p := c.connect("p", clean).publish("jobs", qos, numbers(150))
			c.equal(len(s.receive()), 100)
			p.publish("t", 1, "a").publish("jobs", 0, "b")
			s.expect("t=a, jobs=b")
			p.publish("u", 1, "c")
			s.expect("u=c")
		}
	})
}

// A device's will and its next state often differ in their QoS.
func TestOrderHoldsAcrossQoSLevels(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.connect("offline", persistent).subscribe("t", 2).drop()
		near, far, p := c.connect("near", on(c.Leader())).subscribe("t", 2), c.connect("far").subscribe("t", 1), c.connect("p")
		for i := range 90 {
			p.publish("t", uint8(i*i%7%3), fmt.Sprint(i))
		}
		near.expectBodies(numbers(90))
		far.expectBodies(numbers(90))
		c.dial("offline", persistent).expectBodies(numbers(90))
	})
}

func TestQueueForQoS0NeedsNoPermissionOrQuota(t *testing.T) {
	run(t, func(c *cluster) {
		const names = `^(amq.topic|mqtt-subscription-sqos1)$`
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", names, names, names)
		c.api().Must("PUT", "/api/queues/%2F/mqtt-subscription-sqos0", `{"durable":true}`) // as from RabbitMQ
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-queues", `{"value":3}`)
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-consumers", `{"value":2}`)
		s, other := c.connect("s", as("u")).subscribe("t", 0), c.connect("other", persistent).subscribe("t", 1)
		c.api().Permit("%2F", "u", names, names, names+"|x")
		s.publish("t", 0, "a").expect("t=a")
		other.expect("t=a")
		_, _, err := c.amqp().Get("mqtt-subscription-otherqos0", true)
		c.equal(strings.Contains(err.Error(), "belongs to an MQTT session"), true)
		c.api().Must("DELETE", "/api/queues/%2F/mqtt-subscription-otherqos0", "")
		other.expect("DISCONNECT 0x98, closed")
		s.publish("t", 0, "b").publish("t", 1, "c").expectBodies("b c")
		c.dial("other", persistent).publish("t", 0, "d").expectBodies("c d")
	})
}

func TestExpiredQoS0IsNotDeadLettered(t *testing.T) {
	run(t, func(c *cluster) {
		c.policy("-sqos", `{"message-ttl":50,"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"dead"}`)
		c.connect("s", persistent).subscribe("t", 1).drop()
		c.connect("p").subscribe("dead", 0).publish("t", 0, "a").publish("t", 1, "b").expectBodies("b")
		c.equal(c.Leader().Machine().Totals().Messages, 0)
	})
}
