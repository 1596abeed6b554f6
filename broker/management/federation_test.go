package management_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
)

func TestFederationLinks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const links, upstreams = "/api/federation-links", "/api/parameters/federation-upstream/%2f/"
		w.root.Must("PUT", "/api/vhosts/east", "")
		for user, tag := range map[string]string{"setter": "policymaker", "maker": "policymaker", "plain": "management"} {
			w.root.PutUser(user, tag)
			w.root.Permit("%2f", user, ".*", ".*", ".*")
		}
		w.root.PutUser("outsider", "monitoring")
		w.root.Permit("east", "setter", ".*", ".*", ".*")
		setter, maker := w.root.As("setter"), w.root.As("maker")
		setter.Must("PUT", upstreams+"east", `{"value":{"uri":"amqp:///east","exchange":"amq.fanout"}}`)
		w.root.Must("PUT", upstreams+"lost", `{"value":{"uri":"amqp://u:s3cret@127.0.0.1:42600"}}`)
		w.root.Must("PUT", "/api/queues/%2f/jobs", `{"durable":true}`)
		w.root.Must("PUT", "/api/policies/%2f/x", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"east"}}`)
		w.root.Must("PUT", "/api/policies/%2f/q", `{"pattern":"^jobs$","definition":{"federation-upstream":"lost"}}`)
		// await returns the path that restarts the only link of a list, once that has all parts.
		await := func(list string, parts ...string) string {
			t.Helper()
			var body string
			for _, part := range parts {
				if !nodetest.Poll(func() bool { body = maker.Must("GET", links+list, "").Body; return strings.Contains(body, part) }) {
					t.Fatalf("%s lacks %s: %s", list, part, body)
				}
			}
			var rows []struct{ ID, Node string }
			if json.Unmarshal([]byte(body), &rows) != nil || len(rows) != 1 ||
				strings.Contains(body, "s3cret") || strings.Contains(body, "setter") {
				t.Fatalf("%s: want one link without its password and setter, got %s", list, body)
			}
			return links + "/vhost/%2f/" + rows[0].ID + "/" + rows[0].Node + "/restart"
		}
		restart := await("?search=east", `"status":"running"`, `"exchange":"amq.topic"`, `"upstream_exchange":"amq.fanout"`)
		await("/%2f/state/down", `"status":"error"`, `"error":"`, `"type":"queue"`, `"consumer_tag":"federation-link-lost"`)
		w.root.Must("POST", "/api/bindings/%2f/e/amq.topic/q/jobs", `{}`)
		nodetest.Await(t, "the binding on the upstream", func() bool {
			return strings.Contains(w.root.Must("POST", "/api/exchanges/east/amq.fanout/publish", message("", "{}")).Body, "true")
		})
		await("?search=east", `"local_channel":{`, `"message_stats":{"confirm":1,"publish":1}`)
		nodetest.Await(t, "a problem that names the upstream", func() bool {
			return strings.Contains(w.root.Must("GET", "/v1/problems", "").Body, `to upstream \"lost\" is down`)
		})
		setter.Expect("GET", links, "", 200, `"set_by":"setter"`)
		w.root.As("plain").Expect("GET", links, "", 401, "Not monitor user")
		w.root.As("outsider").Expect("GET", links+"/%2f", "", 200, "[]")
		w.root.Permit("east", "outsider", "", "", "")
		w.root.As("outsider").Expect("GET", links, "", 200, `"read_only":true`)
		w.stepsThroughFollower([]step{
			{"GET", links + "/none", "", 404, ""},
			{"DELETE", strings.Replace(restart, "%2f", "east", 1), "", 404, ""},
			{"DELETE", restart, "", 204, ""},
			{"DELETE", "/api/users/setter", "", 204, ""},
		})
		await("?search=east", `"warning":`)
		w.root.Must("DELETE", "/api/vhosts/east", "")
		await("?search=east", `"status":"error"`, `was deleted`)
		maker.Expect("DELETE", restart, "", 400, "stays stopped")
	})
}
