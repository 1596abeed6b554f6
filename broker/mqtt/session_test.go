package mqtt_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestSessionResumesAndIsTakenOverOnOtherNodes(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", v311).subscribe("t", 1), c.connect("p")
		p.publish("t", 1, "a b c").expect("PUBACK 1, PUBACK 2, PUBACK 3")
		s.expect("t=a q1 2, t=b q1 3, t=c q1 4").answer(mqtt.Puback, 3)
		pass(3 * time.Second) // beyond the consumer timeout
		s.expect("").drop()
		s = c.dial("s", persistent, with(mqtt.ReceiveMaximum, 1)).expect("CONNACK present, t=a q1 2 dup")
		next := c.dial("s", persistent).expect("CONNACK present, t=a q1 2 dup, t=c q1 4 dup")
		s.expect("DISCONNECT 0x8e, closed")
		c.connect("s", clean)
		next.expect("DISCONNECT 0x8e, closed")
		p.publish("t", 1, "d").expect("PUBACK 4 0x10")
		c.equal(c.queues(), 0)
	}, func(c *server.Config) { c.Broker.ConsumerTimeout = time.Second })
}

func TestSessionExpires(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s", persistent)
		expiry, _ := s.got[0].Properties.Uint(mqtt.SessionExpiry)
		c.equal(expiry, 5)
		s.subscribe("t", 1).drop()
		c.connect("now", persistent).subscribe("t", 1).
			send(mqtt.Packet{Type: mqtt.Disconnect, Message: mqtt.Message{Properties: property(mqtt.SessionExpiry, 0)}}).expect("closed")
		c.equal(c.queues(), 2)
		c.Leader().Kill()
		pass(6 * time.Second)
		c.equal(c.queues(), 0)
		c.connect("s", persistent)
	}, func(c *server.Config) { c.MQTT.MaxSessionExpiry = 5 * time.Second })
}

func TestWills(t *testing.T) {
	run(t, func(c *cluster) {
		w := c.connect("watcher").subscribe("will", 0)
		c.connect("k", will("normal", 0)).send(mqtt.Packet{Type: mqtt.Disconnect}).drop()
		c.connect("k", will("asked", 0)).send(mqtt.Packet{Type: mqtt.Disconnect, Reason: mqtt.DisconnectWithWill}).drop()
		c.connect("k", will("ended", 100)).drop()
		c.connect("k", will("replaced", 0), persistent)
		c.dial("k", will("resumed", 2), persistent).expect("CONNACK present").drop()
		c.dial("k", will("cleaned", 2), persistent).expect("CONNACK present").drop()
		c.connect("k", will("delayed", 2), persistent, clean).drop()
		silent := c.connect("silent", will("silent", 0), func(k *client) { k.hello.Login.KeepAlive = 2 })
		w.expect("will=asked, will=ended, will=replaced, will=cleaned")
		pass(3 * time.Second)
		w.expect("will=delayed, will=silent")
		silent.expect("DISCONNECT 0x8d, closed")
	})
}

func TestWillWaitsForRoomInItsVhost(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-messages", `{"value":1}`)
		w := c.connect("watcher").subscribe("will", 1).subscribe("t", 1)
		reliable := func(k *client) { k.hello.Login.Will.QoS = 1 }
		c.connect("p").publish("t", 1, "m").expect("PUBACK 1")
		c.connect("a", will("ended", 0), reliable).subscribe("u", 0).drop()
		c.connect("b", will("kept", 1), reliable, persistent).drop()
		pass(15 * time.Second)
		c.equal(c.queues(), 2)
		w.expect("t=m q1 2").answer(mqtt.Puback, 2)
		pass(20 * time.Second)
		w.expectBodies("ended")
		pass(10 * time.Second)
		w.expectBodies("kept")
		c.dial("b", persistent).expect("CONNACK present")
	})
}

func TestTakeoverOfABusyConnectionNamesItsCause(t *testing.T) {
	run(t, func(c *cluster) {
		for i := range 12 {
			old := c.connect("k")
			c.dial("k")
			for range 40 {
				pass(250 * time.Microsecond)
				switch i % 2 {
				case 0:
					old.publish("t", 2, "m")
				case 1:
					old.request(mqtt.Filter{Text: "u"})
				}
			}
			all := ""
			for _, p := range old.receive() {
				all += describe(p) + ", "
			}
			if strings.Contains(all, "0x97") || !strings.Contains(all, "DISCONNECT 0x8e") {
				t.Errorf("got %s", all)
			}
		}
	})
}

func TestOnlyTheFailedNodesWillsArePublished(t *testing.T) {
	run(t, func(c *cluster) {
		w, leader := c.connect("watcher").subscribe("will", 0), c.Leader()
		c.connect("lost", will("lost", 0), on(leader))
		k := c.connect("kept", will("kept", 0)).subscribe("t", 2).publish("t", 2, "a").expect("PUBREC 1, t=a q2 2")
		leader.Kill()
		k.answer(mqtt.Pubrel, 1).answer(mqtt.Pubrec, 2)
		pass(40 * time.Second)
		k.expect("PUBCOMP 1, PUBREL 2")
		leader.Restart()
		c.AwaitConvergence()
		c.equal(c.Leader().Node().TransferLeadership(c.Context()), nil)
		pass(5 * time.Second)
		w.expect("will=lost")
	})
}

func TestQoS2ContinuesAfterARestartOfTheCluster(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", with(mqtt.SessionExpiry, 30)).subscribe("t", 2), c.connect("p", v311)
		p.publish("t", 2, "a b c").answer(mqtt.Pubrel, 1).expect("PUBREC 1, PUBREC 2, PUBREC 3, PUBCOMP 1")
		s.expect("t=a q2 2, t=b q2 3, t=c q2 4").answer(mqtt.Pubrec, 2, 3).expect("PUBREL 2, PUBREL 3").answer(mqtt.Pubcomp, 2).drop()
		for _, n := range c.Nodes {
			n.Kill()
		}
		pass(time.Hour) // does not count towards the expiry
		for _, n := range c.Nodes {
			n.Restart()
		}
		c.AwaitConvergence()
		c.dial("p", v311).expect("CONNACK present").publish("t", 2, "d b c").expect("PUBREC 1, PUBREC 2, PUBREC 3")
		c.dial("s", persistent).expect("CONNACK present, PUBREL 3, t=c q2 4 dup, t=d q2 5")
	})
}

func TestQoS2ReleasesTheIDOfAMessageThatIsGone(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", persistent).subscribe("t", 2), c.connect("p")
		expiring := mqtt.Message{Topic: "t", QoS: 2, Payload: []byte("x"), Properties: property(mqtt.MessageExpiry, 1)}
		p.post(expiring)
		s.expect("t=x q2 2").drop()
		pass(2 * time.Second)
		s = c.dial("s", persistent).expect("CONNACK present, PUBREL 2").answer(mqtt.Pubcomp, 2)

		p.post(expiring).publish("t", 2, "a b")
		s.expect("t=x q2 3, t=a q2 4, t=b q2 5").send(mqtt.Packet{Type: mqtt.Pubrec, ID: 5, Reason: mqtt.QuotaExceeded})
		s.unsubscribe("t").expect("UNSUBACK 9 0x0")
		pass(2 * time.Second)
		c.dial("s", persistent).expect("CONNACK present, PUBREL 3, t=a q2 4 dup")
	})
}

func TestReceiveMaximumInBothDirections(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", with(mqtt.ReceiveMaximum, 1)).subscribe("t", 2), c.connect("p")
		p.publish("t", 2, "a").publish("t", 1, "b").publish("t", 0, "c")
		s.expect("t=a q2 2, t=c").answer(mqtt.Pubrec, 2).expect("PUBREL 2").answer(mqtt.Pubcomp, 2).expect("t=b q1 3")
		c.equal(len(p.publish("u", 2, strings.Repeat("m ", 4095)).receive()), 4097)
		p.publish("u", 2, "m").expect("DISCONNECT 0x93, closed")
	})
}

func TestPacketIDWaitsWhileItIsInUse(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s", on(c.Leader())).request(mqtt.Filter{Text: "t", QoS: 1, NoLocal: true}).expect("SUBACK 9 0x1")
		p := c.connect("p", on(c.Leader())).publish("t", 1, "a")
		s.expect("t=a q1 2").publish("t", 1, strings.Repeat("m ", 32766))
		pass(3 * time.Second)
		s.expectBodies("")
		p.publish("t", 1, "b")
		s.expect("").answer(mqtt.Puback, 2).expect("t=b q1 2")
	})
}

func TestOperatorsChangeTheQueueOfASession(t *testing.T) {
	run(t, func(c *cluster) {
		const queue = "mqtt-subscription-sqos1"
		c.api().Must("PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-expires":86400000}}`) // as from RabbitMQ
		c.connect("s", persistent).subscribe("t", 1).drop()
		_, _, err := c.amqp().Get(queue, true)
		c.equal(strings.Contains(err.Error(), "belongs to an MQTT session"), true)
		c.equal(c.amqp().QueueUnbind(queue, "t", "amq.topic", nil), nil)
		s := c.dial("s", persistent).expect("CONNACK present").publish("t", 0, "a").expect("t=a")
		c.api().Must("DELETE", "/api/queues/%2F/"+queue, "")
		s.expect("DISCONNECT 0x98, closed").because("deleted")
		c.connect("s", persistent)
	})
}

func TestServerLimitsTheKeepAlive(t *testing.T) {
	run(t, func(c *cluster) {
		old, k := c.connect("old", v311), c.connect("k")
		period, _ := k.got[0].Properties.Uint(mqtt.ServerKeepAlive)
		c.equal(period, 2)
		pass(3 * time.Second)
		k.expect("DISCONNECT 0x8d, closed")
		old.expect("")
	}, func(c *server.Config) { c.MQTT.MaxKeepAlive = 2 * time.Second })
}

// Imported without their sessions, they would collect messages forever.
func TestDefinitionsOmitTheQueuesOfSessions(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("s").subscribe("t", 0).subscribe("$share/g/t", 0)
		c.api().Must("PUT", "/api/queues/%2F/mqtt-subscription-declaredqos1", `{"durable":true}`)
		export := c.api().Expect("GET", "/api/definitions", "", 200, "declared").Body
		c.equal(strings.Count(export, "mqtt-subscription-"), 1)
	})
}
