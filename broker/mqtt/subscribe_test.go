package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

func TestWaitingMessagesOutliveTheirSubscription(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		for qos := uint8(1); qos <= 2; qos++ {
			id := fmt.Sprint("s", qos)
			s := c.connect(id, persistent, with(mqtt.ReceiveMaximum, 100)).requestWithID(7, mqtt.Filter{Text: "t/+", QoS: qos})
			p := c.connect("p", clean).publish("t/a", 2, numbers(300))
			p.drain()
			s.unsubscribe("t/+").send(mqtt.Packet{Type: mqtt.Disconnect}).drop()
			p.publish("t/a", 1, "late").drain()
			messages := c.dial(id, persistent).drain()
			c.equal(len(messages), 300)
			for i, m := range messages {
				identifier, _ := m.Properties.Uint(mqtt.SubscriptionID)
				c.equal([]any{string(m.Payload), m.QoS, identifier == 7}, []any{i, qos, c.defaultVersion == mqtt.V5})
			}
		}
	})
}

// Node-RED acknowledges and discards what arrives between its UNSUBSCRIBE and its DISCONNECT.
func TestUnsubscribingPausesTheBacklogBriefly(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s", persistent, with(mqtt.ReceiveMaximum, 1)).subscribe("t", 1).subscribe("u", 1)
		c.connect("p").publish("t", 1, "a b").publish("u", 1, "c")
		s.expect("t=a q1 2").unsubscribe("t").answer(mqtt.Puback, 2).expect("UNSUBACK 9 0x0").subscribe("u", 0)
		s.expect("t=b q1 3").answer(mqtt.Puback, 3).expect("u=c q1 4")
	})
}

func TestMessagesOutliveManySubscriptions(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s", persistent).request(filters(1500)...)
		s.drain()
		c.connect("p").publish("t/0", 1, "a").publish("t/999", 1, "b").drain()
		s.send(mqtt.Packet{Type: mqtt.Unsubscribe, ID: 9, Filters: filters(1500)}).drop()
		c.dial("s", persistent).expectBodies("a b").publish("t/0", 1, "c").expect("PUBACK 1 0x10")
	})
}

func TestAnotherUserGetsNoMessageOfAForbiddenFormerSubscription(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", ".*", ".*", ".*")
		c.api().Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":"","read":"^$"}`)
		c.connect("s", persistent).subscribe("secret", 1).publish("secret", 1, "m").unsubscribe("secret").drop()
		c.dial("s", as("u"), persistent).expect("CONNACK 0x87, closed")
		c.dial("s", persistent).expectBodies("m").drop()
		c.dial("s", as("u"), persistent).expect("CONNACK present")
	})
}

func TestAnotherUserGetsNoMessageOfAForgottenSubscription(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", ".*", ".*", ".*")
		c.api().Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":".*","read":"^t[.]"}`)
		for id, user := range map[string]string{"own": "u", "foreign": webtest.Root} {
			list := filters(fsm.MaxFormerMQTTSubscriptions + 1)
			if user != "u" {
				list[0].Text = "unlisted" // sorts last
			}
			list[0].QoS = 1
			s := c.connect(id, as(user), persistent).request(list...)
			s.drain()
			s.publish(list[0].Text, 1, "m").receive()
			s.send(mqtt.Packet{Type: mqtt.Unsubscribe, ID: 9, Filters: list}).drop()
		}
		c.dial("foreign", as("u"), persistent).expect("CONNACK 0x87, closed")
		c.dial("own", as("u"), persistent).expectBodies("m")
	})
}

func TestRevocationCoversFormerSubscriptions(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", ".*", ".*", ".*")
		s := c.connect("s", as("u"), with(mqtt.ReceiveMaximum, 1)).subscribe("secret", 1)
		c.connect("p").publish("secret", 1, "a b")
		s.expect("secret=a q1 2").unsubscribe("secret").expect("UNSUBACK 9 0x0")
		c.api().Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","write":"","read":"^open"}`)
		s.expect("DISCONNECT 0x87, closed")
	})
}

func TestSharedQueueOutlastsItsAbsentMembers(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.policy(".*", `{"expires":1000}`)
		c.connect("s", persistent).subscribe("$share/g/t", 1).drop()
		p := c.connect("p").publish("t", 1, "a")
		pass(4 * time.Second)
		p.publish("t", 1, "b")
		c.dial("s", persistent).expectBodies("a b")
	})
}

func TestSessionsEndWithTheirSharedQueue(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("a", persistent).subscribe("$share/g/t", 1).drop()
		c.connect("b", v311).subscribe("$share/g/t", 1).drop()
		c.api().Must("DELETE", "/api/queues/%2F/"+c.Leader().Machine().Queues(1)[0].Name, "")
		c.connect("a", persistent).subscribe("$share/g/t", 1).drop()
		c.connect("b", v311)
		c.dial("a", persistent).expect("CONNACK present")
	})
}

func TestDeletingASharedQueueSparesTheOtherMessagesOfItsMembers(t *testing.T) {
	for _, other := range []string{"u", "$share/h/u"} {
		eachVersion(t, func(c *cluster) {
			c.connect("s", persistent).subscribe("$share/g/t", 1).subscribe(other, 1).drop()
			p := c.connect("p").publish("t", 1, "deleted").publish("u", 1, "a b")
			p.drain()
			c.api().Must("DELETE", "/api/queues/%2F/"+topic.Queue("", "$share/g/t"), "")
			s := c.dial("s", persistent).expectBodies("a b")
			p.publish("t", 1, "c")
			s.expectBodies("c")
		})
	}
}

// leaveSharedBacklog lets the only member of $share/g/t stop as Node-RED does, with 150 messages waiting.
func (c *cluster) leaveSharedBacklog(options ...option) (publisher *client) {
	s := c.connect("s", append(options, with(mqtt.ReceiveMaximum, 100))...).subscribe("$share/g/t", 1)
	publisher = c.connect("p").publish("t", 1, numbers(150))
	publisher.drain()
	s.unsubscribe("$share/g/t").send(mqtt.Packet{Type: mqtt.Disconnect}).drop()
	return publisher
}

func TestSharedBacklogWaitsForTheNextMember(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		p := c.leaveSharedBacklog(persistent)
		p.publish("t", 1, "unwanted").drain()
		c.equal(strings.Contains(string(c.api().Must("GET", "/api/definitions", "").Body), topic.QueuePrefix), false)
		s := c.dial("s", persistent).request(mqtt.Filter{Text: "$share/g/t", QoS: 1}).expectBodies(numbers(150))
		p.publish("t", 1, "next")
		s.expectBodies("next").unsubscribe("$share/g/t").drain()
		c.equal(c.queues(), 0)
	})
}

func TestSharedBacklogOutlivesOtherMembers(t *testing.T) {
	filter := mqtt.Filter{Text: "$share/g/t", QoS: 1}
	for name, leave := range map[string]func(*client){
		"disconnects":  func(k *client) { k.drop() },
		"unsubscribes": func(k *client) { k.unsubscribe(filter.Text).send(mqtt.Packet{Type: mqtt.Disconnect}).drop() },
	} {
		t.Run("a later member "+name, func(t *testing.T) {
			eachVersion(t, func(c *cluster) {
				c.leaveSharedBacklog(persistent)
				other := c.connect("other", clean).request(filter)
				other.receive()
				leave(other)
				pass(5 * time.Second)
				c.dial("s", persistent).request(filter).expectBodies(numbers(150))
			})
		})
		t.Run("the remaining member "+name, func(t *testing.T) {
			eachVersion(t, func(c *cluster) {
				other := c.connect("other", clean).subscribe(filter.Text, 1)
				c.leaveSharedBacklog(persistent)
				leave(other)
				pass(5 * time.Second)
				c.dial("s", persistent).request(filter).expectBodies(numbers(150))
			})
		})
	}
}

func TestSharedBacklogWaitsForTheLongestExpiry(t *testing.T) {
	run(t, func(c *cluster) {
		c.leaveSharedBacklog(with(mqtt.SessionExpiry, 20)).drop()
		other := c.connect("other", with(mqtt.SessionExpiry, 1)).request(mqtt.Filter{Text: "$share/g/t", QoS: 1})
		other.receive()
		other.unsubscribe("$share/g/t").send(mqtt.Packet{Type: mqtt.Disconnect}).drop()
		pass(15 * time.Second)
		c.equal(c.queues(), 2)
		pass(10 * time.Second)
		c.equal(c.queues(), 0)
	})
}

func TestSharedBacklogEndsWithTheExpiryOfItsLastMember(t *testing.T) {
	run(t, func(c *cluster) {
		c.leaveSharedBacklog().drop()
		c.equal(c.queues(), 0)

		c.leaveSharedBacklog(with(mqtt.SessionExpiry, 20)).drop()
		c.Leader().Kill()
		pass(15 * time.Second)
		c.equal(c.queues(), 2)
		pass(30 * time.Second)
		c.equal(c.queues(), 0)
	})
}

func TestSharedBacklogNoLongerExpiresWithANewMember(t *testing.T) {
	run(t, func(c *cluster) {
		c.leaveSharedBacklog(with(mqtt.SessionExpiry, 5))
		next := c.connect("next", persistent).request(mqtt.Filter{Text: "$share/g/t", QoS: 1})
		next.receive()
		next.drop()
		pass(10 * time.Second)
		c.dial("next", persistent).expectBodies(numbers(150))
	})
}

func TestLimitsOfQueuesSpareRetainedMessages(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		p := c.connect("p")
		for i := range 300 {
			p.retain(fmt.Sprintf("r/%03d", i), fmt.Sprint(i))
		}
		p.drain()
		for _, policy := range []string{`{"max-length":2}`, `{"max-length-bytes":2}`, `{"max-length":2,"overflow":"reject-publish"}`} {
			c.policy(".*", policy)
			for qos := range uint8(3) {
				s := c.connect("s", clean, with(mqtt.ReceiveMaximum, 100)).request(mqtt.Filter{Text: "r/#", QoS: qos})
				pass(quietTime)
				p.publish("r/live", 1, "a b").drain()
				s.expectBodies(numbers(300) + " a b")
			}
		}
		c.policy(".*", `{"max-length":2}`)
		c.connect("absent", persistent).request(mqtt.Filter{Text: "r/#", QoS: 1}).drop()
		p.publish("r/live", 1, "a b c d").drain()
		c.dial("absent", persistent).expectBodies(numbers(300) + " c d")
	})
}

func TestTTLOfAQueueSparesRetainedMessages(t *testing.T) {
	run(t, func(c *cluster) {
		c.policy(".*", `{"message-ttl":1000}`)
		p := c.connect("p").retain("r/a", "a").retain("r/b", "b").retain("c", "c")
		s := c.connect("s", with(mqtt.ReceiveMaximum, 1)).request(mqtt.Filter{Text: "r/#", QoS: 1}, mqtt.Filter{Text: "c", QoS: 1})
		pass(quietTime)
		p.publish("c", 1, "expires")
		pass(2 * time.Second)
		c.equal(c.Leader().Machine().Totals().Messages, 3)
		s.expectBodies("a b c")
	})
}

func TestRepeatedSubscribingDoesNotEscapeALengthLimit(t *testing.T) {
	run(t, func(c *cluster) {
		c.policy(".*", `{"max-length":10}`)
		p, all := c.connect("p"), mqtt.Filter{Text: "#", QoS: 1}
		for i := range 600 {
			p.retain(fmt.Sprint(i), "m")
		}
		s := c.connect("s").request(slices.Repeat([]mqtt.Filter{all}, 5)...)
		c.equal(describe(s.receive()[0]), "SUBACK 9 0x1 0x1 0x1 0x1 0x1")
		pass(5 * time.Second)
		c.equal(c.Leader().Machine().Totals().Messages, 4*600)
	})
}

func filters(n int) (list []mqtt.Filter) {
	for i := range n {
		list = append(list, mqtt.Filter{Text: fmt.Sprint("t/", i), QoS: 1})
	}
	return list
}

func TestManySubscriptionsShareFewCommits(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		for _, perPacket := range []int{1, 500, 5000} {
			s, list := c.connect("s", clean), filters(max(1500, perPacket))
			for _, kind := range []mqtt.Type{mqtt.Subscribe, mqtt.Unsubscribe} {
				before, _ := c.Leader().Machine().Applied()
				for part := range slices.Chunk(list, perPacket) {
					s.send(mqtt.Packet{Type: kind, ID: 9, Filters: part})
				}
				s.drain()
				if after, _ := c.Leader().Machine().Applied(); after-before > 100 {
					c.Fatalf("%v in packets of %d took %d commits", kind, perPacket, after-before)
				}
				c.equal(len(s.publish("t/1499", 0, "m").drain()) == 1, kind == mqtt.Subscribe)
			}
		}
	})
}

func TestSubscribeTakesEffectOnceAcrossALeaderChange(t *testing.T) {
	for delay := range 6 {
		run(t, func(c *cluster) {
			s := c.connect("s").retain("a", "m").expect("PUBACK 1 0x10").subscribe("c", 0)
			s.request(mqtt.Filter{Text: "a"}, mqtt.Filter{Text: "b#"}, mqtt.Filter{Text: "b", QoS: 2})
			pass(time.Duration(delay) * nodetest.Latency)
			c.Leader().Kill()
			pass(5 * time.Second)
			s.expect("SUBACK 9 0x0 0x8f 0x2, a=m retained")
		})
	}
}

func TestMatchingOneMessageIsBounded(t *testing.T) {
	var log nodetest.Log
	run(t, func(c *cluster) {
		s, levels := c.connect("s").subscribe("t", 0), strings.NewReplacer("0", "a/", "1", "+/")
		var list []mqtt.Filter
		for i := range 128 * 5 { // each of 128 long paths leads to five filters
			list = append(list, mqtt.Filter{Text: levels.Replace(fmt.Sprintf("%07b%0100b", i/5, i%5))})
		}
		s.request(list...).drain()
		s.publish(strings.Repeat("a/", 107), 0, "slow").publish("t", 0, "m").expect("t=m")
		c.equal(log.Count("overlapping filters"), 1)
	}, log.Capture)
}
