package management_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestPeekReadsBodyInParts(t *testing.T) {
	n := start(t)
	n.fill("q", "0123456789", "aé")
	const peek = "/api/queues/%2F/q/messages?limit=1&"
	n.steps([]step{
		{"GET", peek + "truncate=4", "", 200, `"payload":"0123","payload_bytes":10`},
		{"GET", peek + "truncate=4&body_offset=4", "", 200, `"payload":"4567","payload_bytes":10`},
		{"GET", peek + "truncate=4&body_offset=8", "", 200, `"payload":"89","payload_bytes":10`},
		{"GET", peek + "body_offset=9007199254740992", "", 200, `"payload":"","payload_bytes":10`},
		{"GET", peek + "from=2&body_offset=2", "", 200, `"payload":"qQ==","payload_bytes":3,"payload_encoding":"base64"`},
		{"GET", peek + "body_offset=-1", "", 400, "body_offset"},
		{"GET", peek + "key=none", "", 200, `"last":2`},
	})
}

func TestPeekReportsRetryTime(t *testing.T) {
	n := start(t)
	n.steps([]step{
		{"PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-delayed-retry-type":"all","x-delayed-retry-min":3600000}}`, 201, ""},
		{"POST", "/api/exchanges/%2F/amq.default/publish", `{"routing_key":"q","payload":"","payload_encoding":"string","properties":{}}`, 200, "true"},
		{"POST", "/api/queues/%2F/q/get", `{"ackmode":"reject_requeue_true"}`, 200, "payload"},
		{"GET", "/api/queues/%2F/q/messages", "", 200, `"not_before":"2`},
	})
}

// A dry run must report the same counts and reason as the move that follows it.
func TestDryRunPredictsRouting(t *testing.T) {
	for name, test := range map[string]struct{ request, origin, want string }{
		"unbound":           {`"target":"exchange","to":"amq.fanout"`, "", "0 2"},
		"bound":             {`"target":"exchange","to":"amq.direct","to_key":"k"`, "", "2 0"},
		"other key":         {`"target":"exchange","to":"amq.direct","to_key":"other"`, "", "0 2"},
		"default exchange":  {`"target":"exchange","to":"amq.default","to_key":"none"`, "", "0 2"},
		"headers":           {`"target":"exchange","to":"amq.headers"`, "", "1 1"},
		"alternate":         {`"target":"exchange","to":"diverting"`, "", "1 1"},
		"original exchange": {`"target":"first_exchange"`, "amq.headers", "1 1"},
		"deleted origin":    {`"target":"first_exchange"`, "deleted", "0 2"},
		"internal origin":   {`"target":"first_exchange"`, "internal", "0 2"},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t)
			n.fill("q")
			n.fill("to")
			n.steps([]step{
				{"PUT", "/api/exchanges/%2F/diverting", `{"type":"direct","arguments":{"alternate-exchange":"amq.headers"}}`, 201, ""},
				{"PUT", "/api/exchanges/%2F/internal", `{"type":"fanout","internal":true}`, 201, ""},
				{"POST", "/api/bindings/%2F/e/internal/q/to", `{}`, 201, ""},
				{"POST", "/api/bindings/%2F/e/amq.direct/q/to", `{"routing_key":"k"}`, 201, ""},
				{"POST", "/api/bindings/%2F/e/amq.headers/q/to", `{"arguments":{"n":1}}`, 201, ""},
			})
			for i := range 2 {
				message := fmt.Sprintf(`{"routing_key":"q","payload":"","payload_encoding":"string","properties":{"headers":`+
					`{"n":%d,"x-first-death-queue":"to","x-first-death-exchange":%q}}}`, i, test.origin)
				n.steps([]step{{"POST", "/api/exchanges/%2F/amq.default/publish", message, 200, "true"}})
			}
			move := func(dryRun bool) string {
				var o struct {
					Moved, Kept int
					Reason      string
				}
				a := n.request("POST", "/api/queues/%2F/q/move", fmt.Sprintf(`{%s,"dry_run":%t}`, test.request, dryRun))
				if a.status != 200 || json.Unmarshal(a.body, &o) != nil {
					t.Fatalf("%d %s", a.status, a.body)
				}
				return fmt.Sprintf("%d %d %s", o.Moved, o.Kept, o.Reason)
			}
			if counted, moved := move(true), move(false); counted != moved || !strings.HasPrefix(moved, test.want) {
				t.Errorf("the dry run reports %q and the move %q, want %s", counted, moved, test.want)
			}
		})
	}
}

func TestFilterByBody(t *testing.T) {
	n := start(t)
	n.fill("q", "hay", strings.Repeat("x", 100_000)+"né edle", "Né edle")
	const peek, move = "/api/queues/%2F/q/messages?truncate=1&body=", "/api/queues/%2F/q/move"
	n.steps([]step{
		{"GET", peek + "n%C3%A9+e&limit=1", "", 200, `"sequence":2`},
		{"GET", peek + "edle&limit=1&offset=1", "", 200, `"sequence":3`},
		{"GET", peek + "edle&key=other", "", 200, `"messages":[]`},
		{"GET", peek + strings.Repeat("x", 256), "", 400, "at most 255 bytes"},
		{"POST", move, `{"target":"nowhere","body":null}`, 400, "body"},
		{"POST", move, `{"target":"nowhere","body":["hay"]}`, 400, "body"},
		{"POST", move, `{"target":"nowhere","body":"né e"}`, 200, `"moved":1,`},
		{"GET", peek + "xx", "", 200, `"messages":[]`},
	})
}
