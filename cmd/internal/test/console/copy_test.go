//go:build browser

package console

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestOperatorPublishesACopyOfADeadLetter(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/dead", `{"durable":true}`)
	c.api("PUT", "queues/%2F/jobs", `{"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"}}`)
	ch := c.channel("worker")
	next := func() (d amqp.Delivery) {
		await(t, "a message in jobs", func() (found bool) {
			var err error
			d, found, err = ch.Get("jobs", false)
			must(t, err)
			return found
		})
		return d
	}
	headers := amqp.Table{"small": int16(7), "big": int64(1<<62 + 1), "float": float32(2), "bytes": []byte{0xff, 0},
		"time": time.Unix(1e9, 0), "lines": "a\r\nb", "void": nil, "nested": amqp.Table{"n": int8(1)}, markup: markup, "": "unnamed"}
	bodies := [][]byte{
		[]byte(`{"customer":"` + markup + `"}`),
		bytes.Repeat([]byte{0xff, 0, '\r', '\n'}, 5000), // exceeds the part that a list shows
		bytes.Repeat([]byte("\ufeffé\n"), 5000),
		[]byte("a\r\nb"),
		[]byte("a\r\nb\nc"),
	}
	for _, body := range bodies {
		must(t, ch.Publish("", "jobs", false, false, amqp.Publishing{Headers: headers, Body: body,
			CorrelationId: "\xff\n", Priority: 3, DeliveryMode: amqp.Persistent}))
		must(t, next().Reject(false))
	}
	c.awaitAPI("queues/%2F/dead", `"messages":5`)

	b := c.open(0)
	for i, body := range bodies {
		b.visit("#/queues/%2F/dead/messages?message=" + string(rune('1'+i)))
		b.click("Edit a copy")
		b.see("The original stays in dead.", "The copy leaves out", "x-death")
		if i == 0 {
			b.checkLayouts("copy")
			body = []byte(`{"customer":7}`)
			b.fill("Body", string(body))
		}
		if string(body) == "a\r\nb" {
			b.seeNo("Base64")
		}
		b.submit("Publish copy")
		got := next()
		if !bytes.Equal(got.Body, body) {
			t.Errorf("message %d: got the body %.40q of %d bytes, want %.40q of %d", i+1, got.Body, len(got.Body), body, len(body))
		}
		if !reflect.DeepEqual(got.Headers, headers) {
			t.Errorf("message %d: got the headers %#v, want %#v", i+1, got.Headers, headers)
		}
		if got.CorrelationId != "\xff\n" || got.Priority != 3 || got.DeliveryMode != amqp.Persistent {
			t.Errorf("message %d: got the properties %q, %d, %d", i+1, got.CorrelationId, got.Priority, got.DeliveryMode)
		}
	}
	c.awaitAPI("queues/%2F/dead", `"messages":5`)
}
