package management_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestRouteTellsWhereAMessageWouldGo(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.relayed.As(webtest.Root)
		c.Must("PUT", "/api/queues/%2F/q", "")
		c.Must("PUT", "/api/queues/%2F/full", `{"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`)
		c.Must("PUT", "/api/exchanges/%2F/in", `{"type":"topic"}`)
		c.Must("PUT", "/api/exchanges/%2F/inner", `{"type":"fanout","internal":true}`)
		c.Must("PUT", "/api/policies/%2F/ae", `{"pattern":"^in$","definition":{"alternate-exchange":"amq.match"}}`)
		c.Must("POST", "/api/bindings/%2F/e/in/e/inner", `{"routing_key":"a.*"}`)
		c.Must("POST", "/api/bindings/%2F/e/inner/e/in", "")
		c.Must("POST", "/api/bindings/%2F/e/inner/q/q", "")
		c.Must("POST", "/api/bindings/%2F/e/amq.match/q/q", `{"arguments":{"n":1}}`)
		for _, tc := range []struct {
			exchange, body string
			status         int
			shows          string
		}{
			{"in", `{"routing_key":"a.b"}`, 200, `"queues":[{"name":"q","outcome":"enqueued","after_delay":false}],` +
				`"totals":{"exchanges":2,"enqueued":1,"duplicate":0,"full":0},"truncated":false,"incomplete":false`},
			{"in", `{"routing_key":"a.b"}`, 200,
				`{"destination":"in","destination_type":"exchange","routing_key":"","arguments":{},"matched":true,"repeat":true}`},
			{"in", `{"routing_key":"b"}`, 200, `{"outcome":"unroutable"`},
			{"in", `{"routing_key":"b"}`, 200, `"alternate":{"name":"amq.match","policy":"ae","exists":true,"taken":true,`},
			{"in", `{"routing_key":"b"}`, 200, `"arguments":{"n":1},"matched":false`},
			{"in", `{"properties":{"headers":{"n":1}}}`, 200, `{"outcome":"routed"`},
			{"in", `{"properties":{"headers":{"BCC":["a.c"],"x-delay":50}}}`, 200,
				`{"outcome":"routed","routing_keys":["","a.c"],"delay":50`},
			{"inner", "", 200, `{"outcome":"internal"`},
			{"amq.default", message("q", "{}"), 200, `{"outcome":"routed"`},
			{"amq.default", `{"routing_key":"full"}`, 200, `{"outcome":"full"`},
			{"amq.default", `{"routing_key":"amq.rabbitmq.reply-to.a"}`, 200, `{"outcome":"direct_reply"`},
			{"in", `{"routing_key":"a.b","properties":{"headers":{"x-delay-cancel":"7"}}}`, 200, `{"outcome":"cancel"`},
			{"missing", "", 404, ""},
			{"in", `{"routing_key":1}`, 400, "routing_key must be a string"},
			{"in", `{"routingKey":"a"}`, 400, "write routing_key"},
			{"in", `{"headers":{"n":1}}`, 400, "inside properties"},
			{"in", `{"properties":{"headers":{"CC":"a"}}}`, 400, "CC"},
		} {
			c.Expect("POST", "/api/exchanges/%2F/"+tc.exchange+"/route", tc.body, tc.status, tc.shows)
		}
		c.Expect("POST", takePath, takeAll, 200, "[]")
	})
}
