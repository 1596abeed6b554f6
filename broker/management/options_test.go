package management_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management"
)

const queuePath = "/api/queues/%2F/q"

func TestDestructiveRequestsWithBadOptionsDoNothing(t *testing.T) {
	n := start(t)
	n.fill("q", "one", "two")
	const move, get, policy = queuePath + "/move", queuePath + "/get", "/api/policies/%2F/p"
	for _, c := range []struct{ method, path, body, named string }{
		{"POST", move, `{"target":"nowhere","dry-run":true}`, `\"dry-run\"`},
		{"POST", move, `{"target":"nowhere","header":["customer=42"]}`, `\"header\"`},
		{"POST", move, `{"target":"nowhere","Limit":1}`, "Limit"},
		{"POST", move, `{"target":"nowhere","dry_run":true,"dry_run":false}`, "dry_run"},
		{"POST", move, `{"target":"nowhere","dry_run":true,"dry\u005frun":false}`, "dry_run"},
		{"POST", move, `{"target":"nowhere","dry_run":null}`, "dry_run"},
		{"POST", move, `{"target":"nowhere","dry_run":""}`, "dry_run"},
		{"POST", move, `{"target":"nowhere","dry_run":[]}`, "dry_run"},
		{"POST", move, `{"target":"nowhere","headers":null}`, "headers"},
		{"POST", move, `{"target":"nowhere","headers":{"a":1}}`, "headers"},
		{"POST", move, `{"target":"nowhere","key":null}`, "key"},
		{"POST", move, `{"target":"nowhere","limit":null}`, "limit"},
		{"POST", move, `{"target":"nowhere","limit":0.5}`, "limit"},
		{"POST", move, `{"target":"nowhere","to":"other"}`, "to does not apply"},
		{"POST", move, `{"target":"nowhere","to_key":"k"}`, "to_key does not apply"},
		{"POST", move, `{"target":"nowhere"}},"dry_run":true}`, "column 21"},
		{"POST", move + "?dry_run=true", `{"target":"nowhere"}`, "dry_run"},
		{"POST", get, `{"ackmode":"ack_requeue_false","dry_run":true}`, "dry_run"},
		{"POST", get, `{"ackmode":"ack_requeue_false","requeue":true}`, "requeue"},
		{"POST", get, `{"ackmode":"reject_requeue_false","count":null}`, "count"},
		{"POST", get + "?count=0", `{"ackmode":"ack_requeue_false"}`, "count"},
		{"DELETE", queuePath + "?if-empty=True", "", "not empty"},
		{"DELETE", queuePath + "?if-empty=1", "", "not empty"},
		{"DELETE", queuePath + "?if-empty=maybe", "", "if-empty"},
		{"DELETE", queuePath + "?if-empty", "", "if-empty"},
		{"DELETE", queuePath + "?if_empty=true", "", "if_empty"},
		{"DELETE", queuePath + "?if-empty=false&if-empty=true", "", "if-empty"},
		{"DELETE", queuePath + "?if-empty=true;if-unused=true", "", "if-empty"},
		{"DELETE", queuePath + "?if-empty=%zz", "", "if-empty"},
		{"DELETE", queuePath, `{"if-empty":true}`, "if-empty"},
		{"DELETE", queuePath, `if-empty=true`, "not_json"},
		{"DELETE", queuePath, `{"mode":"purge"}`, "mode"},
		{"PUT", policy, `{"pattern":"","definition":{"max-length":0},"apply_to":"exchanges"}`, "apply_to"},
		{"PUT", policy, `{"pattern":"","definition":{"max-length":9,"max-length":0}}`, "max-length"},
		{"PUT", policy, `{"pattern":"","definition":{"max-length":0},"appliesTo":"exchanges"}`, "appliesTo"},
		{"PUT", policy + "?apply-to=exchanges", `{"pattern":"","definition":{"max-length":0}}`, "apply-to"},
		{"PUT", policy, `{"pattern":"","definition":{"max-length":0},"priorty":-1}`, "priorty"},
		{"DELETE", queuePath + "?if_empty=false&if_empty=true", "", "if_empty"},
		{"DELETE", queuePath + "?force=false", "", "force"},
		{"DELETE", queuePath, `{"arguments":{"if-empty":true}}`, "if-empty"},
		{"POST", move, `{"target":"nowhere","body":""}`, "body"},
		{"DELETE", queuePath + "?fi-empty=true", "", "fi-empty"},
		{"DELETE", queuePath + "/contents?count=1", "", "count"},
		{"PUT", "/api/vhost-limits/%2F/max-queues?dry_run=true", `{"value":-1}`, "dry_run"},
	} {
		n.steps([]step{{c.method, c.path, c.body, 400, c.named}})
		if left := n.object(queuePath)["messages"]; left != 2.0 {
			t.Fatalf("%s %s %s left %v messages", c.method, c.path, c.body, left)
		}
	}
}

func TestEveryDeleteRefusesUnknownOptions(t *testing.T) {
	n := start(t)
	for _, pattern := range management.DeletePatterns() {
		path := "/api/" + strings.ReplaceAll(pattern, "{}", "x")
		n.steps([]step{
			{"DELETE", path + "?dry_run=true", "", 400, "dry_run"},
			{"DELETE", path, `{"dry_run":true}`, 400, "dry_run"},
		})
	}
}

func TestRedundantKeysOfRabbitMQToolsAreAccepted(t *testing.T) {
	n := start(t)
	n.fill("q", "one", "two", "three")
	const binding, get = "/api/bindings/%2F/e/amq.topic/q/q", queuePath + "/get"
	n.steps([]step{
		{"POST", get, `{"count":"1","ackmode":"ack_requeue_false","queue":"q","vhost":"/","payload_file":null}`, 200, `"one"`},
		{"POST", get, `{"count":1,"ackmode":"ack_requeue_false","requeue":false,"truncate":null,"name":"q"}`, 200, `"two"`},
		{"POST", get, `{"count":1,"ackmode":"ack_requeue_true","anything":1}`, 200, `"three"`},
		{"POST", binding, `{"routing_key":"k","source":"amq.topic"}`, 201, ""},
		{"DELETE", binding + "/k", `{"vhost":"/","source":"amq.topic","destination":"q","destination_type":"q","properties_key":"k"}`, 204, ""},
		{"PUT", "/api/policies/%2F/p", `{"vhost":"","name":"","pattern":"^a","definition":{"max-length":1},"priority":null}`, 201, ""},
		{"DELETE", "/api/policies/%2F/p", `{"vhost":"/","name":"p","component":"policy"}`, 204, ""},
		{"DELETE", "/api/connections/username/nobody", `{"name":"nobody","reason":"done"}`, 204, ""},
		{"DELETE", queuePath + "/contents", `{"vhost":"/","name":"q","mode":"purge"}`, 204, ""},
		{"DELETE", queuePath + "/contents", `null`, 204, ""},
		{"DELETE", queuePath + "?if-empty=TRUE&if-unused=False&", `{"vhost":"/","name":"q","mode":"delete"}`, 204, ""},
	})
}

func TestHarmlessOptionsAreIgnored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const user, permission, patterns = "/api/users/u", "/api/permissions/%2F/u", `"configure":"c","write":"w","read":"r"`
		w.stepsThroughFollower([]step{
			{"PUT", user, `{"tags":"","pwd":"p"}`, 400, "clears the password"},
			{"PUT", user, `{"tags":"","permissions":{"/":{"configure":"(","write":"","read":""}}}`, 400, "not a valid"},
			{"PUT", user, `{"administrator":true,"email":"e","permissions":{"/":{` + patterns + `}}}`, 201, ""},
			{"GET", user, "", 200, `["administrator"]`},
			{"GET", permission, "", 200, `"write":"w"`},
			{"PUT", permission + "?v=2", `{"scope":"client",` + patterns + `}`, 204, ""},
			{"PUT", permission, `{"exchange":"x",` + patterns + `}`, 400, "topic-permissions"},
			{"PUT", queuePath, "", 201, ""},
			{"DELETE", queuePath + "?if_empty=false&_=1", `{"durable":false}`, 204, ""},
		})
		r := w.root.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"expires":1},"apply_to":"all"}`)
		if got := r.Header.Get("Warning"); !strings.Contains(got, "apply_to is ignored") {
			t.Errorf("warning %q", got)
		}
	})
}

func TestBooleansAndKeywordsIgnoreCase(t *testing.T) {
	n := start(t)
	n.fill("q", "one")
	n.steps([]step{
		{"PUT", "/api/exchanges/%2F/x", `{"durable":"True","type":"Topic"}`, 201, ""},
		{"POST", "/api/bindings/%2F/e/x/q/q", "", 201, ""},
		{"DELETE", "/api/exchanges/%2F/x?if-unused=True", "", 400, "in use"},
		{"GET", "/api/exchanges?sort=name&sort_reverse=True&columns=name,durable", "", 200, `[{"durable":true,"name":"x"}`},
		{"POST", queuePath + "/move", `{"target":"Nowhere","dry_run":"TRUE","limit":3.0}`, 200, `"limit":2,"matched":1`},
		{"GET", queuePath, "", 200, `"messages":1`},
	})
}

func TestDeclarationsRefuseMisspelledKeys(t *testing.T) {
	start(t).steps([]step{
		{"PUT", queuePath, `{"Durable":true}`, 400, "write durable"},
		{"PUT", "/api/exchanges/%2F/x", `{"auto-delete":true,"Durable":false}`, 201, ""},
		{"PUT", queuePath, `{"durable":true,"type":"classic","node":null}`, 201, ""},
		{"POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routingKey":"k"}`, 400, "write routing_key"},
	})
}

func TestMalformedJSONHasCauseAndPosition(t *testing.T) {
	start(t).steps([]step{
		{"PUT", queuePath, `{"durable":true,}`, 400, `"reason":"not_json","detail":"line 1, column 17: invalid character looking for beginning of object key`},
		{"PUT", queuePath, "\n{\r\n\"é\": True}", 400, "line 3, column 6: invalid character looking for beginning of value"},
		{"PUT", queuePath, `{"durable":`, 400, "unexpected end"},
		{"PUT", queuePath, "{\"a\":\"\xe9\"}", 400, "column 7: invalid UTF-8"},
		{"PUT", queuePath, `[]`, 400, "must be a JSON object"},
		{"PUT", queuePath, "\ufeff{\"durable\":true}\r\n", 201, ""},
		{"GET", queuePath, "", 200, `"durable":true`},
		{"PUT", queuePath + "16", "\xff\xfe{\x00}\x00", 201, ""},
	})
}
