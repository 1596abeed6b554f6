package management_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

// connectMQTT connects a client with a delayed will to a follower.
func (w *world) connectMQTT(vhost, id string) *mqtttest.Client {
	return mqtttest.Connect(w.t, w.Dial(w.followers[0].MQTTAddr()), mqtt.Login{ClientID: id,
		User: vhost + ":" + webtest.Root, Password: webtest.Password,
		Will: &mqtt.Message{Topic: "will", Properties: mqtt.Properties{}.WithUint(mqtt.WillDelay, 3600)}})
}

func TestEveryMQTTNameCanBeAddressed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		api := w.relayed.As(webtest.Root)
		for _, name := range []string{"..", ".", "/", "a//b", "a/", "%2F", "-", "<b>&?; é", "\x1b[2J\t", "a\r\nb"} {
			segments := []string{"-?name=" + url.QueryEscape(name)}
			if !strings.Contains(name, "\n") {
				segments = append(segments, url.PathEscape(name))
			}
			for _, segment := range segments {
				id, kinds := name, map[string]string{"sessions": "client_id", "retained": "topic"}
				if strings.Contains(name, "\n") { // only a topic can have a line break
					id = "c"
					delete(kinds, "sessions")
				}
				c := w.connectMQTT("/", id)
				c.Subscribe(mqtt.Filter{Text: "other"})
				c.Retain(name, "x")
				for kind, field := range kinds {
					path, got := "/api/mqtt/"+kind+"/%2F/"+segment, map[string]any{}
					w.check(json.Unmarshal([]byte(api.Must("GET", path, "").Body), &got))
					if got[field] != name {
						t.Errorf("%s: got %v", path, got)
					}
					api.Must("DELETE", path, "")
					api.Expect("GET", path, "", 404, "")
				}
			}
		}
		for _, segment := range []string{"a?name=b", "-?name=a&name=b", "-?nam=a", "a?if-empty=true", strings.Repeat("a", 256)} {
			api.Expect("DELETE", "/api/mqtt/sessions/%2F/"+segment, "", 400, "name")
		}
		if strings.ContainsAny(w.log.String(), "\x1b\r") {
			t.Error("the log has control characters")
		}
	}, nodetest.WithMQTT)
}

func TestMQTTSessionsAndRetainedMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a, b := w.connectMQTT("/", "a"), w.connectMQTT("/", "b")
		a.Subscribe(mqtt.Filter{Text: "x/#", QoS: 2}, mqtt.Filter{Text: "$share/g/y"})
		b.Subscribe(mqtt.Filter{Text: "will"})
		b.Retain("open/a.b", "\xff\x00")
		b.Retain("secret", "s")
		for path, want := range map[string]string{
			"mqtt/sessions?page=2&page_size=1&columns=client_id":      `[{"client_id":"b"}]`,
			"mqtt/sessions/%2F?page=1&name=A&columns=client_id":       `[{"client_id":"a"}]`,
			"mqtt/sessions/%2F/a":                                     `"filter":"x/#"`,
			"mqtt/sessions/%2F/b":                                     `:1883"`,
			"mqtt/retained?sort=payload_bytes&columns=topic":          `[{"topic":"secret"},{"topic":"open/a.b"}]`,
			"mqtt/retained?search=sec&columns=qos,payload,properties": `[{"qos":1}]`,
			"connections?columns=protocol,user_provided_name":         `{"protocol":"MQTT 5-0","user_provided_name":"a"}`,
		} {
			w.root.Expect("GET", "/api/"+path, "", 200, want)
		}
		w.root.Expect("GET", "/api/mqtt/retained/missing", "", 404, "")

		w.root.PutUser("u", "management")
		w.root.Permit("%2F", "u", "^mqtt-subscription-aqos1$", ".*", ".*")
		w.root.Must("PUT", "/api/topic-permissions/%2F/u", `{"exchange":"amq.topic","read":"^open\\.a/b$","write":"^secret$"}`)
		u := w.relayed.As("u")
		u.Expect("GET", "/api/mqtt/sessions/%2F/a", "", 200, `"connected":true,"connection":null`)
		u.Expect("GET", "/api/mqtt/retained/%2F/open%2Fa.b", "", 200, `"payload":"/wA="`)
		u.Expect("GET", "/api/mqtt/retained/%2F/secret", "", 401, "access to topic")
		u.Expect("DELETE", "/api/mqtt/retained/%2F/open%2Fa.b", "", 401, "access to topic")
		u.Must("DELETE", "/api/mqtt/retained/%2F/secret", "")
		u.Expect("DELETE", "/api/mqtt/sessions/%2F/a", "", 401, "no configure permission") // on the shared queue

		w.root.Must("DELETE", "/api/mqtt/sessions/%2F/a", "")
		if p := a.Next(); p.Type != mqtt.Disconnect || p.Reason != mqtt.AdministrativeAction {
			t.Errorf("the deleted session's client got %+v", p)
		}
		b.Expect(mqtt.Publish)
		w.root.Expect("GET", "/api/queues?columns=name", "", 200, `[{"name":"mqtt-subscription-bqos0"},{"name":"mqtt-subscription-bqos1"}]`)
		if w.log.Count("audit=mqtt-session.delete", "user="+webtest.Root, "name=a") != 1 ||
			w.log.Count("audit=mqtt-retained.delete", "user=u", "name=secret") != 1 {
			t.Errorf("the audit log lacks a deletion:\n%s", &w.log)
		}
	}, nodetest.WithMQTT)
}
