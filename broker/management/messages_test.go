package management_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// list sends a request, expects status 200 and decodes the JSON list.
func (n *node) list(method, path, body string) (list []map[string]any) {
	n.t.Helper()
	a := n.request(method, path, body)
	if a.status != 200 || json.Unmarshal(a.body, &list) != nil {
		n.t.Fatalf("%s %s: %d %s", method, path, a.status, a.body)
	}
	return list
}

func (n *node) fill(queue string, bodies ...string) {
	n.t.Helper()
	_, ch := dial(n.t, n)
	if _, err := ch.DeclareQueue(n.t.Context(), client.Queue{Name: queue, Durable: true}); err != nil {
		n.t.Fatal(err)
	}
	for i, body := range bodies {
		if _, err := ch.Publish(n.t.Context(), "", queue, client.Message{Body: []byte(body), MessageID: fmt.Sprint("m", i), Priority: 3,
			Headers: map[string]any{"n": int64(i)}}); err != nil {
			n.t.Fatal(err)
		}
	}
}

// The get endpoint takes messages and then acknowledges, rejects or requeues them.
func TestGetMessages(t *testing.T) {
	n := start(t)
	n.fill("q", "one", "two", "\xff\xfe", "four")
	const path = "/api/queues/%2F/q/get"
	got := n.list("POST", path, `{"count":"3","ackmode":"ack_requeue_true","encoding":"auto","truncate":2}`)
	if len(got) != 3 || got[0]["payload"] != "on" || got[0]["payload_bytes"] != 3.0 || got[0]["payload_encoding"] != "string" || got[0]["message_count"] != 3.0 ||
		got[0]["redelivered"] != false || got[0]["exchange"] != "" || got[0]["routing_key"] != "q" || got[2]["payload"] != "//4=" || got[2]["payload_encoding"] != "base64" {
		t.Errorf("%v", got)
	}
	p := got[0]["properties"].(map[string]any)
	if p["message_id"] != "m0" || p["priority"] != 3.0 || p["delivery_mode"] != 2.0 || p["headers"].(map[string]any)["n"] != 0.0 {
		t.Errorf("properties %v", p)
	}
	got = n.list("POST", path, `{"count":2,"ackmode":"ack_requeue_false","encoding":"base64"}`)
	if len(got) != 2 || got[0]["payload"] != "b25l" || got[0]["redelivered"] != true || got[1]["payload"] != "dHdv" {
		t.Errorf("%v", got)
	}
	if got = n.list("POST", path, `{"count":100,"ackmode":"reject_requeue_false","encoding":"auto"}`); len(got) != 2 {
		t.Errorf("%v", got)
	}
	if got = n.list("POST", path, `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`); len(got) != 0 {
		t.Errorf("%v", got)
	}
	n.steps([]step{
		{"POST", path, `{"count":1}`, 400, "ackmode"},
		{"POST", path, `{"count":-1,"ackmode":"ack_requeue_true"}`, 400, "count"},
		{"POST", path, `{"count":1,"ackmode":"ack_requeue_true","encoding":"rot13"}`, 400, "encoding"},
		{"POST", "/api/queues/%2F/none/get", `{"count":1,"ackmode":"ack_requeue_true"}`, 404, ""},
		{"GET", path, "", 405, "POST"},
	})
}

// A message that is too large for the response must stay queued, unless the client asks for
// truncation.
func TestGetKeepsOversizedMessage(t *testing.T) {
	n := start(t)
	large := strings.Repeat("x", 5<<20)
	n.fill("q", "one", large)
	const path = "/api/queues/%2F/q/get"
	if got := n.list("POST", path, `{"count":2,"ackmode":"ack_requeue_false"}`); len(got) != 1 || got[0]["payload"] != "one" {
		t.Errorf("got %d messages, want only the small one", len(got))
	}
	n.steps([]step{
		{"POST", path, `{"count":1,"ackmode":"ack_requeue_false"}`, 400, "truncate"},
		{"POST", path, `{"count":1,"ackmode":"reject_requeue_false"}`, 400, "truncate"},
	})
	for _, body := range []string{`{"ackmode":"ack_requeue_true"}`, `{"ackmode":"ack_requeue_false","truncate":10}`} {
		if got := n.list("POST", path, body); len(got) != 1 || got[0]["payload_bytes"] != float64(len(large)) {
			t.Errorf("%s: got %d messages, want the large one", body, len(got))
		}
	}
	if got := n.list("POST", path, `{"ackmode":"ack_requeue_true"}`); len(got) != 0 {
		t.Errorf("%d messages are left, want 0", len(got))
	}
}

// settleDropper is a Raft node that fails every proposal containing an ack or nack, with an unknown
// outcome. It passes on all other proposals, since the broker makes some of its own at any time.
type settleDropper struct {
	broker.Node
	dropped atomic.Bool
}

// settlePrefix starts an encoded fsm.Settle: the opcode, then the header of a three-element array.
var settlePrefix = []byte{byte(fsm.OpSettle), 0x93}

func (u *settleDropper) Propose(entry []byte, done func(error)) {
	if !bytes.Contains(entry, settlePrefix) {
		u.Node.Propose(entry, done)
		return
	}
	u.dropped.Store(true)
	// Call done asynchronously, since it takes the broker's locks.
	go done(errors.New("forgotten"))
}

// A get must return its messages even if the outcome of acknowledging them is unknown, because they
// may be gone from the queue.
func TestGetReturnsMessagesWhenAckOutcomeIsUnknown(t *testing.T) {
	u := &settleDropper{}
	n := start(t, func(c *server.Config) {
		c.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node { u.Node = n; return u }
	})
	n.fill("q", "one")
	got := n.list("POST", "/api/queues/%2F/q/get", `{"ackmode":"ack_requeue_false"}`)
	if len(got) != 1 || got[0]["payload"] != "one" || !u.dropped.Load() {
		t.Errorf("got %v, settlement dropped: %t", got, u.dropped.Load())
	}
}

// TestPeekAndMove covers Warren's extensions for inspecting, moving and deleting messages.
func TestPeekAndMove(t *testing.T) {
	n := start(t)
	n.fill("from", "one", "two", "three")
	n.fill("to")
	peeked := func(path string) (bodies string) {
		t.Helper()
		for _, m := range n.object(path)["messages"].([]any) {
			o := m.(map[string]any)
			bodies += fmt.Sprintf("%v %v %v ", o["sequence"], o["payload"], o["state"])
		}
		return bodies
	}
	if got := peeked("/api/queues/%2F/from/messages?offset=1&limit=1"); got != "2 two ready " {
		t.Error(got)
	}
	if got := peeked("/api/queues/%2F/from/messages?header=n%3D2&key=from"); got != "3 three ready " {
		t.Error(got)
	}
	n.steps([]step{
		{"POST", "/api/queues/%2F/from/move", `{"target":"queue","to":"to","headers":["n=1"],"dry_run":true}`, 200, `"moved":1`},
		{"POST", "/api/queues/%2F/from/move", `{"target":"queue","to":"to","headers":["n=1"]}`, 200, `"moved":1,"next":0`},
		{"POST", "/api/queues/%2F/from/move", `{"target":"exchange","to":"amq.fanout"}`, 200, `"kept":2`},
		{"POST", "/api/queues/%2F/from/move", `{"target":"nowhere","limit":1}`, 200, `"moved":1`},
		{"POST", "/api/queues/%2F/from/move", `{"target":"elsewhere"}`, 400, "target"},
		{"POST", "/api/queues/%2F/from/move", `{"target":"queue","to":"none"}`, 404, ""},
		{"POST", "/api/queues/%2F/from/move", `{"target":"nowhere","headers":"n"}`, 400, "headers"},
		{"GET", "/api/queues/%2F/from/messages?limit=x", "", 400, "limit"},
	})
	if got := peeked("/api/queues/%2F/from/messages"); got != "3 three ready " {
		t.Error(got)
	}
	if got := peeked("/api/queues/%2F/to/messages"); got != "1 two ready " {
		t.Error(got)
	}
}
