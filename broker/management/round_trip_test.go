package management_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

type members = map[string]any

// written is a request that sets an object.
type written struct {
	method, path string
	body         members
}

// randomObjects returns one object of each kind. They all have the same name, like their vhost.
func randomObjects(seed uint64) []written {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(values ...any) any { return values[random.IntN(len(values))] }
	text := func() any { return pick("a", "a/b c", "é<&>", "50%+~?#", `"\`) }
	flag := func() any { return pick(true, false) }
	value := func() any {
		return pick(text(), flag(), -1, 1<<53+1, 0.25, []any{1, text()}, members{"k": members{}}, nil)
	}
	pattern := func() any { return pick("", ".*", `^(?!amq\.)`, strings.Repeat(`orders\.eu|`, 100)+"a") }
	policy := func(definition any) members {
		return members{"pattern": pattern(), "priority": pick(0, -3, 9), "definition": definition,
			"apply-to": pick("all", "queues", "quorum_queues")}
	}
	one := "/" + url.PathEscape(fmt.Sprint(text(), seed))
	two, uri := one+one, "amqp://u:p%40ss@"+one+"?heartbeat=5&locale=en"
	vhost := members{"description": text(), "tags": pick([]any{}, []any{"b", "a"}), "tracing": flag()}
	if seed%2 == 0 {
		vhost["default_queue_type"] = pick("classic", "quorum")
	}
	binding := members{"routing_key": pick("", text()), "arguments": pick(members{}, members{"h": value()})}
	return []written{
		{"PUT", "vhosts" + one, vhost},
		{"PUT", "users" + one, members{"tags": pick([]any{}, []any{"admin"}, []any{"policymaker", "own"}),
			"password_hash": pick("", strings.Repeat("A", 48)), "limits": pick(members{}, members{"max-channels": 3})}},
		{"PUT", "permissions" + two, members{"configure": pattern(), "write": pattern(), "read": pattern()}},
		{"PUT", "topic-permissions" + two, members{"exchange": text(), "write": pattern(), "read": pattern()}},
		{"PUT", "exchanges" + two, members{"type": pick("topic", "headers"), "durable": flag(), "auto_delete": flag(),
			"internal": flag(), "arguments": members{"alternate-exchange": text(), "own": value()}}},
		{"PUT", "queues" + two, members{"durable": true, "arguments": members{"own": value(),
			"x-queue-type": pick("classic", "quorum"), "x-max-length": pick(0, 1<<40)}}},
		{"PUT", "queues" + one + "/untyped", members{"durable": flag(), "auto_delete": flag()}},
		{"PUT", "queues" + one + "/s", members{"durable": true,
			"arguments": members{"x-queue-type": "stream", "x-max-age": pick("24h", "1D")}}},
		{"PUT", "queues" + one + "/s/cursors" + one, members{"offset": 0}},
		{"POST", "bindings" + one + "/e" + one + "/q" + one, binding},
		{"POST", "bindings" + one + "/e/amq.topic/e" + one, binding},
		{"PUT", "policies" + two, policy(pick(members{"message-ttl": 1 << 33}, members{"ha-params": value()}))},
		{"PUT", "operator-policies" + two, policy(members{"max-length": 5, "target-group-size": 3})},
		{"PUT", "parameters/operator_policy" + one + "/p", members{"value": policy(members{"max-length": 7})}},
		{"PUT", "parameters/vhost-limits" + one + "/limits", members{"value": members{"max-queues": pick(0, 99)}}},
		{"PUT", "parameters/shovel" + two, members{"value": members{"src-uri": pick(uri, []any{uri, uri}), "dest-uri": uri,
			"src-queue": text(), "src-delete-after": pick("never", 5), "reconnect-delay": 0}}},
		{"PUT", "global-parameters" + one, members{"value": value()}},
		{"PUT", "cluster-name", members{"name": text()}},
	}
}

// writeBack reads an object, or a list of one, and checks that sending it changes nothing.
func (w *world) writeBack(method, path string) (answer string) {
	w.t.Helper()
	api := w.relayed.As(webtest.Root)
	state := func() string {
		return api.Must("GET", "/api/definitions", "").Body + api.Must("GET", "/api/bindings", "").Body
	}
	before := state()
	answer = strings.Trim(api.Must("GET", "/api/"+path, "").Body, "[]\n")
	api.Must(method, "/api/"+path, answer)
	if after := state(); after != before {
		w.t.Fatalf("%s %s %s changed\n%s\nto\n%s", method, path, answer, before, after)
	}
	return answer
}

func TestObjectsSurviveARoundTrip(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		decode := func(text string) (m members) {
			d := json.NewDecoder(strings.NewReader(text))
			d.UseNumber()
			w.check(d.Decode(&m))
			return m
		}
		for seed := range uint64(8) {
			for _, o := range randomObjects(seed) {
				body, err := json.Marshal(o.body)
				w.check(err)
				w.root.Must(o.method, "/api/"+o.path, string(body))
				got := decode(w.writeBack(o.method, o.path))
				for key, want := range decode(string(body)) {
					if !reflect.DeepEqual(got[key], want) {
						t.Errorf("seed %d, %s: wrote %s %v, read %v", seed, o.path, key, want, got[key])
					}
				}
			}
		}
		for _, path := range []string{"definitions", "global-parameters/internal_cluster_id", "exchanges/%2F/amq.topic"} {
			w.writeBack("PUT", path)
		}
	})
}

func TestBindingWithTypesThatJSONLacksSurvivesARoundTrip(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", queuePath, "")
		arguments, err := amqp091.AppendMap(nil, members{"float": 1.0, "bytes": []byte("b"), "time": time.Unix(1, 0)})
		w.check(err)
		s := w.connect(webtest.Root, "peer", "/")
		defer s.Close()
		w.check(s.Bind(t.Context(), broker.Binding{Source: "amq.headers", Destination: "q", Arguments: arguments}))
		w.writeBack("POST", "bindings/%2F/e/amq.headers/q/q")
	})
}
