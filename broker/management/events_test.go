package management_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const eventBindingPath = "/api/bindings/%2F/e/amq.rabbitmq.event/q/events"

// Field report 16: administrative changes become events with RabbitMQ's headers and no secrets.
func TestAdministrativeEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := webtest.Start(t)
		_, followers := cluster.Roles()
		root := cluster.Client("admin", followers[0]).As(webtest.Root)
		root.Must("PUT", "/api/queues/%2F/events", `{"durable":true}`)
		for _, key := range []string{"vhost.#", "user.#", "#.permission.*", "policy.*", "parameter.*"} {
			root.Must("POST", eventBindingPath, `{"routing_key":"`+key+`"}`)
		}
		for _, step := range []struct {
			method, path, body string
			key                string
			headers            string // without the user and the time
		}{
			{"PUT", "vhosts/v", `{}`, "vhost.created", `{"default_queue_type":"classic","description":"","name":"v",` +
				`"protected_from_deletion":false,"tags":[],"tracing":false,"vhost":"v"}`},
			{"PUT", "users/u", `{"password":"hunter2","tags":"management"}`, "user.tags.set", `{"name":"u","tags":["management"]}`},
			{"PUT", "users/u", `{"password":"hunter22","tags":"management"}`, "user.password.changed", `{"name":"u"}`},
			{"PUT", "permissions/v/u", `{"configure":"c","write":"w","read":"r"}`, "permission.created",
				`{"configure":"c","read":"r","user":"u","vhost":"v","write":"w"}`},
			{"PUT", "topic-permissions/v/u", `{"exchange":"x","write":"w","read":"r"}`, "topic.permission.created",
				`{"exchange":"x","read":"r","user":"u","vhost":"v","write":"w"}`},
			{"PUT", "policies/v/p", `{"pattern":"q","priority":2,"definition":{"max-length":3}}`, "policy.set",
				`{"apply-to":"all","definition":{"max-length":3},"name":"p","pattern":"q","priority":2,"vhost":"v"}`},
			{"DELETE", "policies/v/p", ``, "policy.cleared", `{"name":"p","vhost":"v"}`},
			{"PUT", "vhost-limits/v/max-queues", `{"value":10}`, "vhost.limits.set", `{"max-queues":10,"name":"limits","vhost":"v"}`},
			{"PUT", "global-parameters/g", `{"value":"hunter2"}`, "parameter.set", `{"component":"global","name":"g"}`},
			{"DELETE", "global-parameters/g", ``, "parameter.cleared", `{"component":"global","name":"g"}`},
			{"DELETE", "users/u", ``, "user.deleted", `{"name":"u"}`},
			{"DELETE", "vhosts/v", ``, "vhost.deleted", `{"name":"v","vhost":"v"}`},
		} {
			root.Must(step.method, "/api/"+step.path, step.body)
			time.Sleep(100 * time.Millisecond)
			body := root.Must("POST", "/api/queues/%2F/events/get", `{"count":99,"ackmode":"ack_requeue_false","encoding":"auto"}`).Body
			var events []struct {
				Key        string `json:"routing_key"`
				Properties struct{ Headers map[string]any }
			}
			if err := json.Unmarshal([]byte(body), &events); err != nil || strings.Contains(body, "hunter2") {
				t.Fatalf("%s: got %s (%v)", step.key, body, err)
			}
			var got []byte
			for _, e := range events {
				if h := e.Properties.Headers; e.Key == step.key && h["user_who_performed_action"] == webtest.Root {
					delete(h, "user_who_performed_action")
					delete(h, "timestamp_in_ms")
					got, _ = json.Marshal(h)
				}
			}
			if string(got) != step.headers {
				t.Errorf("%s: got %s, want the headers %s", step.key, body, step.headers)
			}
		}
	})
}

func TestBindingToEventsNeedsTheMonitoringTag(t *testing.T) {
	for _, withoutTag := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cluster := webtest.Start(t, func(c *server.Config) { c.Broker.EventsWithoutTag = withoutTag })
			leader, _ := cluster.Roles()
			client := cluster.Client("admin", leader)
			root := client.As(webtest.Root)
			root.Must("PUT", "/api/queues/%2F/events", `{"durable":true}`)
			for _, u := range []struct{ name, tags, read string }{
				{"plain", "management", ".*"}, {"monitor", "monitoring", ".*"}, {"unread", "monitoring", "^events$"}} {
				root.PutUser(u.name, u.tags)
				root.Permit("%2F", u.name, ".*", ".*", u.read)
			}
			client.As("monitor").Must("POST", eventBindingPath, `{}`)
			client.As("unread").Expect("POST", eventBindingPath, `{}`, 401, "no read permission")
			if withoutTag {
				client.As("plain").Must("POST", eventBindingPath, `{}`)
				return
			}
			for _, path := range []string{eventBindingPath, "/api/bindings/%2F/e/amq.rabbitmq.event/e/amq.fanout"} {
				client.As("plain").Expect("POST", path, `{}`, 401, "the monitoring tag, or start the nodes with --event-access permitted")
			}
		})
	}
}

func TestImportCausesEventsOnlyForChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := webtest.Start(t)
		_, followers := cluster.Roles()
		root := cluster.Client("admin", followers[0]).As(webtest.Root)
		root.Must("PUT", "/api/queues/%2F/events", `{"durable":true}`)
		for _, key := range []string{"queue.*", "exchange.*", "binding.*", "policy.*"} {
			root.Must("POST", eventBindingPath, `{"routing_key":"`+key+`"}`)
		}
		events := func() (keys string) {
			time.Sleep(100 * time.Millisecond)
			body := root.Must("POST", "/api/queues/%2F/events/get", `{"count":99,"ackmode":"ack_requeue_false","encoding":"auto"}`).Body
			var list []struct {
				Key        string `json:"routing_key"`
				Properties struct{ Headers map[string]any }
			}
			if err := json.Unmarshal([]byte(body), &list); err != nil {
				t.Fatal(err)
			}
			var byRoot []string
			for _, e := range list {
				if e.Properties.Headers["user_who_performed_action"] == webtest.Root {
					byRoot = append(byRoot, e.Key)
				}
			}
			slices.Sort(byRoot)
			return strings.Join(byRoot, " ")
		}
		events() // those of the bindings above
		for _, want := range []string{"binding.created exchange.created policy.set queue.created", ""} {
			root.Must("POST", "/api/definitions", `{
				"queues":[{"vhost":"/","name":"q","durable":true}],
				"exchanges":[{"vhost":"/","name":"x","type":"direct","durable":true}],
				"bindings":[{"vhost":"/","source":"x","destination":"q","destination_type":"queue","routing_key":"k"}],
				"policies":[{"vhost":"/","name":"p","pattern":"^q$","definition":{"max-length":3}}]}`)
			if got := events(); got != want {
				t.Errorf("got the events %q, want %q", got, want)
			}
		}
	})
}
