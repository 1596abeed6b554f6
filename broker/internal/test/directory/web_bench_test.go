package directory

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

// serveWithWebService starts a node on loopback, whose service allows everything.
func serveWithWebService(b *testing.B) *nodetest.Process {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "allow") }))
	b.Cleanup(service.Close)
	config, url := nodetest.Loopback(b), service.URL
	config.MQTT.Addr = "127.0.0.1:0"
	config.HTTPAuth = server.HTTPAuth{UserURL: url, VhostURL: url, ResourceURL: url, TopicURL: url, CacheTime: time.Minute}
	return nodetest.Serve(b, config)
}

func succeed[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// BenchmarkWebServicePublish alternates between the default user and a user of the service. Each
// publishes with confirms to a topic exchange, with 100 keys.
func BenchmarkWebServicePublish(b *testing.B) {
	const messages, window = 20000, 1000
	body, keys := make([]byte, 100), make([]string, 100)
	for i := range keys {
		keys[i] = fmt.Sprint("devices.", i, ".pressure")
	}
	for name, connect := range map[string]func(b *testing.B, n *nodetest.Process, user string) (publish func(key string) (wait func())){
		"amqp": func(b *testing.B, n *nodetest.Process, user string) func(string) func() {
			conn := succeed(amqp.Dial("amqp://" + user + ":guest@" + n.AMQPAddr()))
			b.Cleanup(func() { _ = conn.Close() })
			ch := succeed(conn.Channel())
			succeed(0, ch.Confirm(false))
			return func(key string) func() {
				confirm := succeed(ch.PublishWithDeferredConfirm("amq.topic", key, false, false, amqp.Publishing{Body: body}))
				return func() { confirm.Wait() }
			}
		},
		"native": func(b *testing.B, n *nodetest.Process, user string) func(string) func() {
			conn := succeed(client.Dial(b.Context(), []string{n.NativeAddr()}, client.WithCredentials(user, "guest")))
			b.Cleanup(func() { _ = conn.Close(b.Context()) })
			ch := succeed(conn.Channel(b.Context()))
			return func(key string) func() {
				confirm := succeed(ch.PublishAsync(b.Context(), "amq.topic", key, client.Message{Body: body}))
				return func() { succeed(confirm.Wait(b.Context())) }
			}
		},
		"mqtt": func(b *testing.B, n *nodetest.Process, user string) func(string) func() {
			c := mqtttest.Connect(b, succeed(net.Dial("tcp", n.MQTTAddr())), mqtt.Login{ClientID: user, User: user, Password: "guest"})
			var id uint16
			return func(key string) func() {
				id = id%60000 + 1
				c.Send(mqtt.Packet{Type: mqtt.Publish, ID: id, Message: mqtt.Message{Topic: key, QoS: 1, Payload: body}})
				return func() { c.Expect(mqtt.Puback) }
			}
		},
	} {
		b.Run(name, func(b *testing.B) {
			n := serveWithWebService(b)
			admin := succeed(client.Dial(b.Context(), []string{n.NativeAddr()}, client.WithCredentials("guest", "guest")))
			defer admin.Close(b.Context())
			ch := succeed(admin.Channel(b.Context()))
			succeed(ch.DeclareQueue(b.Context(), client.Queue{Name: "q", Durable: true}))
			succeed(0, ch.Bind(b.Context(), "amq.topic", "q", "#", nil))
			publishers := [2]func(string) func(){connect(b, n, "guest"), connect(b, n, "device")}
			var took [2]time.Duration
			for b.Loop() {
				for _, user := range []int{0, 1, 1, 0} {
					began, waits := time.Now(), make([]func(), 0, messages)
					for i := range messages + window {
						if i < messages {
							waits = append(waits, publishers[user](keys[i%len(keys)]))
						}
						if i >= window {
							waits[i-window]()
						}
					}
					took[user] += time.Since(began)
					succeed(ch.Purge(b.Context(), "q"))
				}
			}
			b.ReportMetric(float64(took[0])/float64(took[1]), "service/stored")
		})
	}
}

// BenchmarkWebServiceLogins connects MQTT devices with their own names, 200 at a time.
func BenchmarkWebServiceLogins(b *testing.B) {
	connect := func(devices int64) (took time.Duration) {
		n, began := serveWithWebService(b), time.Now()
		var next atomic.Int64
		concurrently(200, func(int) {
			for i := next.Add(1) - 1; i < devices; i = next.Add(1) - 1 {
				name := fmt.Sprint("device", i)
				socket := succeed(net.Dial("tcp", n.MQTTAddr()))
				mqtttest.Connect(b, socket, mqtt.Login{ClientID: name, User: name, Password: name})
				_ = socket.Close() // the process may not have two files for each device
			}
		})
		took = time.Since(began)
		n.Stop()
		return took
	}
	var few, many time.Duration
	for b.Loop() {
		few, many = few+connect(1000), many+connect(10000)
	}
	b.ReportMetric(float64(many)/float64(few), "10000/1000")
}
