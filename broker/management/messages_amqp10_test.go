package management_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

func TestMessagesShowAMQP10BodiesAndProperties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := startWithAMQP(t)
		ch := followerChannel(t, c, true)
		p := amqp10.Properties{amqp10.Subject: amqp10.String.Text("s"), amqp10.UserID: amqp10.Binary.Text("forged"),
			amqp10.CreationTime: amqp10.Timestamp.Number(1500)}
		body := string(amqp10.TypeAMQPValue.Describe(amqp10.String.Text("hello")))
		ch.PutWith("", ch.Queue("q"), body, amqp091.Properties{Type: "amqp-1.0",
			Headers: amqp091.Map{reserved.AMQP10: []byte(append(p.Section(), amqp10.TypeAMQPValue.Describe(nil)...))}})
		ch.Put("", "q", body)
		ch.PutWith("", "q", body[:7], amqp091.Properties{Type: "amqp-1.0"})
		ch.PutWith("", "q", "x"+body, amqp091.Properties{Type: "amqp-1.0"})
		ch.ExpectDepth("q", 4)

		const path = "/api/queues/%2F/q/"
		const want = `"amqp10_body":{"section":"amqp-value","format":"text","content":"hello"},` +
			`"amqp10_properties":{"creation_time":"1970-01-01T00:00:01.5Z","subject":"s"}`
		api.Expect("GET", path+"messages", "", 200, want)
		api.Expect("GET", path+"messages?limit=1", "", 200, `"payload":"AFN3oQVoZWxsbw=="`)
		api.Expect("GET", path+"messages?limit=1&truncate=7", "", 200, `"content":"he","truncated":true`)
		for _, query := range []string{"offset=1", "offset=1&body_offset=1"} {
			if got := api.Must("GET", path+"messages?"+query, "").Body; strings.Contains(got, "amqp10_") {
				t.Errorf("%s decodes what is not an AMQP 1.0 body: %s", query, got)
			}
		}
		api.Expect("POST", path+"get", `{"ackmode":"ack_requeue_false"}`, 200, want)
	})
}
