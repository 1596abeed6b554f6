package management_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var (
	reservedValue = []byte{0, 0x53, 0xff}
	withReserved  = amqp091.Properties{DeliveryMode: amqp091.Persistent,
		Headers: amqp091.Map{"visible": "yes", reserved.AMQP10: reservedValue, reserved.AMQP10Modified: reservedValue, reserved.MQTT: reservedValue}}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func startWithAMQP(t *testing.T) (*webtest.Cluster, webtest.Client) {
	c := webtest.Start(t, func(c *server.Config) { c.AMQPAddr = c.Cluster.NodeID + ":5672" })
	c.AwaitFeatureLevel()
	return c, c.Client("admin", c.Leader()).As(webtest.Root)
}

func followerChannel(t *testing.T, c *webtest.Cluster, forwards bool) *amqptest.Channel {
	conn := amqptest.On(t, c.Dial(c.Followers()[0].AMQPAddr()))
	conn.Open(amqptest.Options{Response: "\x00" + webtest.Root + "\x00" + webtest.Password,
		Capabilities: amqp091.Map{reserved.Capability: forwards}})
	return conn.Channel(1)
}

func TestClientsDoNotSeeReservedHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := startWithAMQP(t)
		ch, ctx := followerChannel(t, c, false), t.Context()
		hidden := func(path string, headers any) {
			t.Helper()
			if text := fmt.Sprintf("%s", headers); !strings.Contains(text, "visible") || strings.Contains(text, "x-warren-") {
				t.Errorf("%s shows %.300q", path, text)
			}
		}
		conn := must(client.Dial(ctx, []string{c.Leader().NativeAddr()}, client.WithDialer(c.Dialer("native")),
			client.WithCredentials(webtest.Root, webtest.Password)))
		defer conn.Close(ctx)
		native := must(conn.Channel(ctx))
		for _, body := range []string{"small", strings.Repeat("large", 300_000)} {
			fill := func(queue string) string {
				queue += body[:5]
				ch.Declare(amqptest.Quorum(queue))
				ch.PutWith("", queue, body, withReserved)
				ch.ExpectDepth(queue, 1)
				return queue
			}
			d := ch.MustGet(fill("amqp"))
			hidden("basic.get", d.Headers())
			ch.Nack(d.Tag, false, true)
			ch.Consume(d.Key, "")
			hidden("a redelivery", ch.Deliver().Headers())

			hidden("a native get", must(native.Get(ctx, fill("get"), true)).Headers)
			hidden("a native delivery", (<-must(native.Consume(ctx, fill("consume"), client.ConsumeOptions{})).Deliveries()).Headers)
			var peeked any
			if err := conn.Peek(ctx, fill("peek"), client.Peek{}, func(m *client.Peeked) error { peeked = m.Headers; return nil }); err != nil {
				t.Fatal(err)
			}
			hidden("a native peek", peeked)

			path := "/api/queues/%2F/" + fill("http")
			hidden("an HTTP peek", api.Must("GET", path+"/messages", "").Body)
			if got := api.Must("GET", path+"/messages?header="+reserved.AMQP10, "").Body; strings.Contains(got, "visible") {
				t.Error("a filter matches a reserved header")
			}
			hidden("an HTTP get", api.Must("POST", path+"/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`).Body)
		}

		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "amq.rabbitmq.reply-to", NoAck: true})
		ch.PutWith("", ch.Queue("rpc"), "", amqp091.Properties{ReplyTo: "amq.rabbitmq.reply-to"})
		address, _ := ch.MustGet("rpc").Properties.Value(amqp091.PropertyReplyTo)
		ch.PutWith("", string(address), "", withReserved)
		hidden("a direct reply", ch.Deliver().Headers())

		api.Must("PUT", "/api/queues/%2F/log", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
		ch.Qos(1, false)
		ch.Consume("log", "")
		ch.PutWith("", "log", "", withReserved)
		hidden("a stream", ch.Deliver().Headers())
	})
}

func TestCopiesKeepReservedHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := startWithAMQP(t)
		ch := followerChannel(t, c, true)
		kept := func(path, queue string) {
			t.Helper()
			ch.ExpectDepth(queue, 1)
			d := ch.MustGet(queue)
			for _, name := range []string{reserved.AMQP10, reserved.AMQP10Modified, reserved.MQTT} {
				if v, _ := d.Headers().Lookup(name); v.Tag != 'x' || !bytes.Equal(v.Raw, reservedValue) {
					t.Fatalf("%s changed %s: %q", path, name, d.Headers())
				}
			}
			ch.Nack(d.Tag, false, true)
			ch.ExpectDepth(queue, 1)
		}
		api.Must("PUT", "/api/queues/%2F/work",
			`{"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`)
		ch.Declare(amqptest.Quorum("dead"))
		ch.PutWith("", "work", "body", withReserved)
		ch.Nack(ch.MustGet("work").Tag, false, false)
		kept("dead-lettering", "dead")
		api.Must("POST", "/api/queues/%2F/dead/move", `{"target":"first_queue","restore":true}`)
		kept("a redrive", "work")
		api.Must("POST", "/api/queues/%2F/work/move", `{"target":"queue","to":"dead"}`)
		kept("a move", "dead")

		other, otherAPI := startWithAMQP(t)
		otherAPI.Must("POST", "/api/restore", api.Must("GET", "/api/backup", "").Body)
		ch = followerChannel(t, other, true)
		kept("a backup", "dead")
	})
}
