package mqtt_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/protocol/mqtt"
)

func (k *client) requestWithID(id uint32, f mqtt.Filter) *client {
	return k.send(mqtt.Packet{Type: mqtt.Subscribe, ID: 9, Filters: []mqtt.Filter{f},
		Message: mqtt.Message{Properties: property(mqtt.SubscriptionID, id)}})
}

func TestDeliveriesAreMatchedAgain(t *testing.T) {
	run(t, func(c *cluster) {
		s := c.connect("s").subscribe("a/*", 0).subscribe("a/+", 0).subscribe("+/x.y/#", 0)
		s.unsubscribe("a/+").unsubscribe("a/+").request(mqtt.Filter{Text: "own", NoLocal: true}).
			expect("UNSUBACK 9 0x0, UNSUBACK 9 0x11, SUBACK 9 0x0")
		for _, topic := range []string{"a/b", "a/*", "/x.y", "$s/x.y", "b/x/y", "own"} {
			s.publish(topic, 0, "m")
		}
		c.connect("p").publish("own", 0, "other")
		s.expect("a/*=m, /x.y=m, own=other")
		c.equal(c.Leader().Machine().Totals().Messages, 0)
	})
}

func TestOverlappingSubscriptionsGetOneCopy(t *testing.T) {
	run(t, func(c *cluster) {
		s, p := c.connect("s", persistent), c.connect("p")
		s.requestWithID(7, mqtt.Filter{Text: "#", QoS: 1}).requestWithID(8, mqtt.Filter{Text: "t"}).expect("SUBACK 9 0x1, SUBACK 9 0x0").drop()
		own := mqtt.Properties{}.WithUser("k", "2").WithUser("k", "1").WithText(mqtt.CorrelationData, "\xff")
		p.post(mqtt.Message{Topic: "t", QoS: 2, Properties: own.WithUint(mqtt.MessageExpiry, 10).WithUint(mqtt.TopicAlias, 16)})
		p.post(mqtt.Message{QoS: 1, Properties: property(mqtt.TopicAlias, 16).WithUint(mqtt.MessageExpiry, 1)}).expect("PUBREC 1, PUBACK 2")
		pass(3 * time.Second)
		s = c.dial("s", persistent).expect("CONNACK present, t= q1 2")
		c.equal(s.got[1].Properties, own.WithUint(mqtt.MessageExpiry, 7).WithUint(mqtt.SubscriptionID, 7).WithUint(mqtt.SubscriptionID, 8))
	})
}

func TestRetainedMessages(t *testing.T) {
	run(t, func(c *cluster) {
		p := c.connect("p", v311).retain("a", "old").retain("a", "1").retain("a/b", "2").retain("a/c", "3").retain("a/c", "").retain("ab", "4")
		c.connect("q").post(mqtt.Message{Topic: "a/d", Retain: true, Payload: []byte("5"), Properties: property(mqtt.MessageExpiry, 1)})
		c.connect("w", will("6", 0), func(k *client) { k.hello.Login.Will.Retain = true }).drop()
		pass(time.Second)
		c.equal(c.Leader().Machine().RetainedMessages(1, nil).Len(), 4)
		s := c.connect("s").request(mqtt.Filter{Text: "a/#", QoS: 2, RetainHandling: 1})
		s.expect("SUBACK 9 0x2, a=1 q1 2 retained, a/b=2 q1 3 retained")
		s.request(mqtt.Filter{Text: "a/#", QoS: 1, RetainHandling: 1}, mqtt.Filter{Text: "ab", RetainHandling: 2, RetainAsPublished: true})
		s.expect("SUBACK 9 0x1 0x0").subscribe("$share/g/will", 0)
		s.requestWithID(5, mqtt.Filter{Text: "+"}).expect("SUBACK 9 0x0, a=1 retained, ab=4 retained, will=6 retained")
		c.equal(s.got[1].Properties, property(mqtt.SubscriptionID, 5))
		p.retain("a", "7").retain("ab", "8")
		s.expect("a=7 q1 4, ab=8 retained")
	})
}

func TestSharedSubscriptions(t *testing.T) {
	run(t, func(c *cluster) {
		const filter = "$share/g/t"
		a := c.connect("a", v311).request(mqtt.Filter{Text: filter, QoS: 2}).expect("SUBACK 9 0x1")
		b, other, p := c.connect("b").subscribe(filter, 1), c.connect("o").subscribe("$share/h/t", 0), c.connect("p")
		p.publish("t", 2, "1 2")
		other.expect("t=1, t=2").drop()
		a.expect("t=1 q1 32768").drop()
		b.expect("t=2 q1 32768, t=1 q1 32769").unsubscribe(filter).expect("UNSUBACK 9 0x0").answer(mqtt.Puback, 32768, 32769)
		p.publish("t", 1, "3")
		b.expect("").drop()
		c.dial("a", v311).expect("CONNACK present, t=3 q1 32768").answer(mqtt.Puback, 32768).expect("").
			unsubscribe(filter).expect("UNSUBACK 9")
		c.equal(c.queues(), 0)
	})
}

func TestMessagesPassToAndFromAMQP(t *testing.T) {
	run(t, func(c *cluster) {
		ch, s := c.amqp(), c.connect("s")
		q, _ := ch.QueueDeclare("", false, false, true, false, nil)
		c.equal(ch.QueueBind(q.Name, "a.*", "amq.topic", false, nil), nil)
		s.post(mqtt.Message{Topic: "a/b.c", QoS: 1, Payload: []byte("m"), Properties: mqtt.Properties{}.WithUser("k", "v")}).expect("PUBACK 1")
		m, _, _ := ch.Get(q.Name, true)
		c.equal([]any{m.RoutingKey, m.DeliveryMode, m.Headers, string(m.Body)}, "[a.b/c 2 map[k:v] m]")
		s.subscribe("#", 2)
		for mode, key := range []string{"no.#", "x/y.z", "x"} {
			c.equal(ch.Publish("amq.topic", key, false, false, amqp.Publishing{DeliveryMode: uint8(mode), Body: m.Body}), nil)
		}
		s.expect("x.y/z=m, x=m q1 2")
	})
}

func TestLargeMessages(t *testing.T) {
	run(t, func(c *cluster) {
		s, small := c.connect("s").subscribe("t", 2), c.connect("small", with(mqtt.MaximumPacketSize, 100)).subscribe("t", 1)
		body, p := bytes.Repeat([]byte("0123456"), 200_000), c.connect("p")
		p.publish("t", 2, string(body)).lastID--
		p.publish("t", 2, string(body)).retain("$SYS/broker/uptime", string(body)).publish("t", 1, "m").expect("PUBREC 1, PUBREC 1, PUBACK 2 0x87, PUBACK 3")
		s.expect("t=01234560 q2 2, t=m q1 3")
		c.equal(bytes.Equal(s.got[0].Payload, body), true)
		small.expect("t=m q1 3")
		p.send(mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: "t", Payload: body}, Pending: 1}).drop()
		c.equal(c.Leader().Machine().Totals().UploadBytes, 0)
	})
}

func TestMessageRoutedByCCArrivesUnderThatKey(t *testing.T) {
	run(t, func(c *cluster) {
		all, cc, bcc := c.connect("all").subscribe("#", 0), c.connect("cc").subscribe("$share/g/b/+", 0), c.connect("bcc").subscribe("c", 0)
		m := amqp.Publishing{Headers: amqp.Table{"CC": []any{"b.#", "b.1"}, "BCC": []any{"c"}}, Body: []byte("m")}
		c.equal(c.amqp().Publish("amq.topic", "z", false, false, m), nil)
		all.expect("z=m")
		c.equal(len(all.got[0].Properties), 0)
		cc.expect("b/1=m")
		bcc.expect("c=m")
	})
}

func TestUndeliverableMessageGoesToAnotherMemberOrIsDeadLettered(t *testing.T) {
	run(t, func(c *cluster) {
		c.policy("share|own", `{"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"dead"}`)
		limit, body := with(mqtt.MaximumPacketSize, 100), strings.Repeat("m", 100)
		small, large := c.connect("small", limit).subscribe("$share/g/t", 0), c.connect("large").subscribe("$share/g/t", 0)
		dead, p := c.connect("watcher").subscribe("dead", 0), c.connect("p").publish("t", 1, body+" "+body)
		large.expect("t=mmmmmmmm, t=mmmmmmmm").drop()
		p.publish("t", 1, body+" short")
		small.expect("t=short")
		dead.expect("dead=mmmmmmmm")

		c.connect("own", limit).subscribe("#", 0) // which also gets its own dead letters
		p.post(mqtt.Message{Topic: "u", QoS: 1, Payload: []byte(body), Properties: mqtt.Properties{}.WithUser("k", "mqtt-subscription-")})
		dead.expect("dead=mmmmmmmm")
		c.equal(c.Leader().Machine().Totals().Messages, 0)
	})
}

// The message has text that is given up after two attempts.
func TestWithheldMessageUsesNoAttempt(t *testing.T) {
	run(t, func(c *cluster) {
		for _, name := range []string{"a", "b", "c"} {
			c.connect(name, with(mqtt.MaximumPacketSize, 100)).subscribe("$share/g/t", 1)
		}
		large, p := c.connect("large").subscribe("$share/g/t", 0), c.connect("p")
		for range 2 {
			p.post(mqtt.Message{Topic: "t", QoS: 1, Payload: []byte(strings.Repeat("m", 100)),
				Properties: mqtt.Properties{}.WithUser("k", "\x01")})
			large.expect("t=mmmmmmmm")
		}
	})
}
