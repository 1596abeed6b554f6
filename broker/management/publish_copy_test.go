package management_test

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestCopyKeepsWhatItsPatchDoesNotName(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "dead", 0, nil)
		o.backlog(ch, "q", 0, nil)
		want := amqp091.Properties{CorrelationID: "\xff\x00", Priority: 3, Type: "old", AppID: "removed", Headers: amqp091.Map{
			"a": int16(1), "b": []byte{0xff}, "c": time.Unix(1e9, 0), "d": float32(2), "e": nil, "removed": true}}
		ch.PutWith("", "dead", "body", want)
		ch.ExpectDepth("dead", 1)
		encoded := o.get("queues/%2F/dead/messages?encoded_properties=true").values["messages.0.encoded_properties"]
		publish := func(encoded any, more string, status int, part string) {
			t.Helper()
			o.api.Expect(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", fmt.Sprintf(
				`{"routing_key":"q","payload":"","payload_encoding":"string","encoded_properties":%q,%s}`, encoded, more), status, part)
		}

		publish(encoded, `"patch":{"type":"new","app_id":null,"headers":{"removed":null,"z":"added"}}`, 200, `"routed":true`)
		want.Type, want.AppID, want.Headers["z"] = "new", "", "added"
		delete(want.Headers, "removed")
		if got, want := ch.MustGet("q").Properties, amqptest.Properties(t, want); !bytes.Equal(got, want) {
			t.Errorf("got the properties %q, want %q", got, want)
		}

		publish(encoded, `"patch":{"user_id":"other"}`, 400, "user_id")
		publish(encoded, `"patch":{"expiration":"soon"}`, 400, "expiration")
		publish(encoded, `"properties":{}`, 400, "either")
		publish("gAA=", `"patch":{}`, 400, "encoded_properties is not valid")
		ch.ExpectDepth("q", 0)
		ch.ExpectDepth("dead", 1)
	})
}
