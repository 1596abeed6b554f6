package mqtt_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

func TestUserPropertiesDelayDeduplicateAndGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := webtest.Start(t, func(c *server.Config) { c.AMQPAddr, c.MQTT.Addr = c.Cluster.NodeID+":5672", c.Cluster.NodeID+":1883" })
		c.AwaitFeatureLevel()
		api := c.Client("admin", c.Leader()).As(webtest.Root)
		api.Must("PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-deduplication-header":"id","x-group-key":"group"}}`)
		api.Must("POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routing_key":"t"}`)
		b := mqtt.Append(nil, mqtt.V5, &mqtt.Packet{Type: mqtt.Connect,
			Login: &mqtt.Login{User: webtest.Root, Password: webtest.Password, HasUser: true, HasPassword: true}})
		for _, m := range [][3]string{{"late", "c", "2000"}, {"a1", "a"}, {"a2", "a"}, {"a1", "b"}, {"b1", "b"}} {
			b = mqtt.Append(b, mqtt.V5, &mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: "t", Payload: []byte(m[0]),
				Properties: mqtt.Properties{}.WithUser("id", m[0]).WithUser("group", m[1]).WithUser("x-delay", m[2])}})
		}
		socket := c.Dial(c.Leader().MQTTAddr())
		defer socket.Close()
		if _, err := socket.Write(b); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		conn := amqptest.On(t, c.Dial(c.Leader().AMQPAddr()))
		conn.Open(amqptest.Options{Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
		for i, want := range []string{"a1", "b1", "late"} { // a2 waits for the consumer of its group
			ch := conn.Channel(uint16(i + 1))
			ch.Qos(1, false)
			ch.Consume("q", "")
			if got := ch.Deliver().Text(); got != want {
				t.Fatalf("consumer %d got %s, want %s", i, got, want)
			}
		}
	})
}
