package amqp10_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	wire "github.com/warrenmq/warren/protocol/amqp10"
)

type manager struct{ requests, responses *link }

func (s *session) manager() manager {
	return manager{s.sender("/management"), s.receiver("/management")}
}

func (m manager) ask(request string, body any) uint32 {
	method, path, _ := strings.Cut(request, " ")
	if body == nil {
		body = amqp.Null{}
	}
	return m.requests.post(amqp.Message{Value: body,
		Properties: &amqp.MessageProperties{MessageID: request, Subject: &method, To: &path, ReplyTo: new("$me")}})
}

func (m manager) exchange(request string, body any) (status string, answer any) {
	m.requests.Helper()
	m.ask(request, body)
	r := m.responses.get()
	m.requests.equal(r.Properties.CorrelationID, request)
	return *r.Properties.Subject, r.Value
}

func (m manager) call(request string, body any) (status string) {
	m.requests.Helper()
	status, _ = m.exchange(request, body)
	return status
}

func TestManagementLink(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		s.fill("q", "a b")
		m, quorum := s.manager(), table{"arguments": table{"x-queue-type": "quorum"}}
		const bindings = "GET /bindings?src=x&dstq=q&key=a%3B%2B"
		for _, test := range []struct {
			request string
			body    any
			status  int
			part    string
		}{
			{"GET /queues/a%2Fb", nil, 404, "no queue 'a/b'"},
			{"PUT /queues/a%2Fb", quorum, 201, "durable:true"},
			{"PUT /queues/a%2Fb", quorum, 200, "type:quorum vhost:/"},
			{"PUT /queues/q", table{"auto_delete": true}, 409, "inequivalent"},
			{"PUT /queues/", table{"exclusive": true}, 201, "name:amq.gen-"},
			{"PUT /queues/bad", table{"durable": "yes"}, 400, "durable"},
			{"PUT /queues/bad", "text", 400, "map"},
			{"PUT /queues/bad", table{"arguments": table{"x-max-length": -1}}, 400, "x-max-length"},
			{"PUT /queues/bad", table{"arguments": table{large(256): 1}}, 400, "name of an argument"},
			{"GET /queues/q", nil, 200, "message_count:2 name:q replicas:["},
			{"DELETE /queues/q/messages", nil, 200, "message_count:2"},
			{"DELETE /queues/a%2Fb", nil, 200, "message_count:0"},
			{"PUT /exchanges/x", nil, 204, ""},
			{"PUT /exchanges/x", table{"type": "topic"}, 409, "inequivalent"},
			{"PUT /exchanges/y", table{"type": "odd"}, 400, "odd"},
			{"PUT /exchanges/amq.x", nil, 403, "amq."},
			{"DELETE /exchanges/amq.topic", nil, 403, "amq."},
			{"POST /bindings", table{"source": "x"}, 400, "destination"},
			{"POST /bindings", table{"source": "y", "destination_queue": "q"}, 404, "no exchange"},
			{"POST /bindings", table{"source": "x", "destination_exchange": "amq.topic"}, 204, ""},
			{"GET /bindings?src=x&dste=amq.topic&key=", nil, 200, "destination_exchange:amq.topic"},
			{"POST /bindings", table{"source": "x", "destination_queue": "q", "binding_key": "a;+"}, 204, ""},
			{"POST /bindings", table{"source": "x", "destination_queue": "q", "binding_key": "a;+", "arguments": table{"k": 1}}, 204, ""},
			{"DELETE /bindings/src=x;dstq=q;key=a%3B+;args=", nil, 204, ""},
			{bindings, nil, 200, "[map[arguments:map[k:1]"},
			{"GET /bindings?src=%", nil, 400, "escape"},
			{"GET /other", nil, 400, "unknown"},
		} {
			status, body := m.exchange(test.request, test.body)
			c.equal([]any{status, strings.Contains(fmt.Sprint(body), test.part)}, []any{test.status, true}, test.request, body)
		}
		_, list := m.exchange(bindings, nil)
		c.equal(m.call(fmt.Sprint("DELETE ", list.([]any)[0].(table)["location"]), nil), 204)
		_, list = m.exchange(bindings, nil)
		c.equal([]any{list, m.call("DELETE /exchanges/x", nil)}, "[[] 204]")

		bodyFirst := append(wire.TypeAMQPValue.Describe(nil), wire.TypeProperties.Of(nil, nil, text("/queues/q"), text("GET"))...)
		c.equal(m.requests.send(bodyFirst), "accepted")
		c.equal(strings.Contains(string(m.responses.get().encoded), "durable\x56\x01"), true)

		c.equal(m.requests.send(large(200_000)), wire.NotAllowed)
		for range 20 { // without credit for the responses
			m.ask("GET /"+large(60_000), nil)
		}
		c.equal(s.await(&m.requests.detached), wire.ResourceLimitExceeded)
		m.responses.detach()
		c.equal(s.sender("/management").send("unpaired"), "detached "+wire.PreconditionFailed)
		c.equal(s.manager().call("GET /queues/q", nil), 200)
	})
}
