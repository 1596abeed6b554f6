//go:build browser

package console

import (
	"net"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

func TestOfflineMQTTClientsNeedNoAttention(t *testing.T) {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	c := startCluster(t, 1, "--mqtt-addr", addresses[0])
	conn, err := net.Dial("tcp", addresses[0])
	must(t, err)
	packets := mqtt.Append(nil, mqtt.V311, &mqtt.Packet{Type: mqtt.Connect, Login: &mqtt.Login{ClientID: "device"}})
	_, err = conn.Write(mqtt.Append(packets, mqtt.V311, &mqtt.Packet{Type: mqtt.Subscribe, ID: 1,
		Filters: []mqtt.Filter{{Text: "commands/#", QoS: 1}, {Text: "$share/g/commands/#", QoS: 1}}}))
	must(t, err)
	queues := []string{topic.SessionQueue("device"), topic.Queue("device", "$share/g/commands/#")}
	for _, queue := range queues {
		c.awaitAPI("queues/%2F/"+segment(queue)+"/bindings", "amq.topic")
	}
	must(t, conn.Close())
	c.awaitAPI("connections?columns=name", "[]")
	c.api("PUT", "queues/%2F/orders", `{}`)
	c.api("POST", "bindings/%2F/e/amq.topic/q/orders", `{"routing_key":"#"}`)
	must(t, c.channel("app").Publish("amq.topic", "commands.on", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent}))
	for _, queue := range queues {
		c.awaitAPI("queues/%2F/"+segment(queue), `"messages_ready":1`)
	}

	b := c.open(0)
	b.see("Queues that are not draining", "orders / No consumer 1")
	b.seeNo(topic.QueuePrefix)
	b.visit("#/queues")
	b.see("Client offline")
	b.capture("queues-offline")
	for _, queue := range queues {
		b.visit("#/queues/%2F/" + segment(queue))
		b.see("Client offline. 1 message waits for an MQTT client")
	}
	b.capture("queue-offline")
}
