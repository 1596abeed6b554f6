package spec

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// with returns a minimal definition with further members, which replace those of the same name.
func with(members string) string {
	return `{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q",` + members + `}`
}

func mustParse(t *testing.T, value string) *Spec {
	t.Helper()
	s, err := Parse(value)
	if err != nil {
		t.Fatalf("%s: %v", value, err)
	}
	return s
}

func TestDefaults(t *testing.T) {
	s := mustParse(t, with(`"dest-queue":"d"`))
	if u := s.Source.URIs[0]; !u.Local || u.Vhost != "/" || s.AckMode != OnConfirm || s.Source.Prefetch != 1000 ||
		s.ReconnectDelay != 5*time.Second || s.Source.DeleteAfter != Never {
		t.Errorf("got %+v", s)
	}
}

func TestEquivalentDefinitions(t *testing.T) {
	for _, pair := range [][2]string{
		{`"prefetch-count":7,"delete-after":"12"`, `"src-prefetch-count":7,"src-delete-after":12`},
		{`"prefetch-count":1,"src-prefetch-count":0`, `"src-prefetch-count":65535`},
		{`"delete-after":"Queue-Length","src-delete-after":""`, `"src-delete-after":"queue-length"`},
		{`"add-forward-headers":true,"add-timestamp-header":true,"publish-properties":{"priority":0}`,
			`"dest-add-forward-headers":true,"dest-add-timestamp-header":true,"dest-publish-properties":{"priority":0}`},
		{`"dest-queue":"d","dest-exchange":"","dest-exchange-key":"","src-exchange":"","src-address":"",` +
			`"dest-properties":{},"src-queue-args":[],"ack-mode":"","dest-protocol":null`, `"dest-queue":"d"`},
		{`"src-uri":["amqp://"]`, `"src-protocol":"AMQP091"`},
	} {
		if a, b := mustParse(t, with(pair[0])), mustParse(t, with(pair[1])); !reflect.DeepEqual(a, b) {
			t.Errorf("%s gives %+v\n%s gives %+v", pair[0], a, pair[1], b)
		}
	}
}

func TestArgumentsAndProperties(t *testing.T) {
	s := mustParse(t, with(`"src-queue-args":{"n":5,"l":[1.5]},"dest-exchange":"",`+
		`"dest-publish-properties":{"delivery_mode":2,"type":"","timestamp":1}`))
	got, _ := s.Source.QueueArguments.Map()
	if want := (amqp091.Map{"n": int64(5), "l": []any{1.5}}); !reflect.DeepEqual(got, want) {
		t.Errorf("arguments %#v", got)
	}
	want := []Override{{amqp091.PropertyDeliveryMode, []byte{2}},
		{amqp091.PropertyTimestamp, []byte{0, 0, 0, 0, 0, 0, 0, 1}}, {amqp091.PropertyType, []byte{}}}
	if d := s.Destination; !reflect.DeepEqual(d.Properties, want) || d.Exchange == nil || d.Key != nil {
		t.Errorf("destination %+v", d)
	}
}

func TestURIs(t *testing.T) {
	u, err := parseURI("amqps://a%40b:p%2Fq@[::1]:42600/%2f?heartbeat=3&connection_timeout=250&cacertfile=/c+a"+
		"&verify=verify_none&auth_mechanism=external&frame_max=1", false)
	want := URI{Address: "[::1]:42600", Vhost: "/", User: "a@b", Password: "p/q", HasPassword: true,
		Mechanisms: []string{"EXTERNAL"}, Heartbeat: 3 * time.Second, Timeout: 250 * time.Millisecond,
		FrameMax: 4096, TLS: &TLS{CAFile: "/c+a", SkipVerify: true, Depth: -1}, shown: "amqps://[::1]:42600/%2f"}
	if err != nil || !reflect.DeepEqual(u, want) || !u.NamesFiles() {
		t.Errorf("got %#v, %v", u, err)
	}
	for _, text := range []string{"amqp:///v", "amqp://u:p@/v", " AMQP://u@/v"} {
		if u, err := parseURI(text, false); err != nil || !u.Local || u.Vhost != "v" {
			t.Errorf("%s: %#v, %v", text, u, err)
		}
	}
	if s := mustParse(t, with(`"src-protocol":"local","src-uri":"amqp://127.0.0.1:42600/v"`)); !s.Source.URIs[0].Local {
		t.Error("the protocol local uses the network")
	}
}

func TestHarmlessOptionsAreAccepted(t *testing.T) {
	value := with(`"src-uri":"amqp://127.0.0.1:42600?heartbeat&locale=a;b&verify=none&password=secret` +
		`&auth_mechanism=amqp_auth_mechanisms:plain","prefetch-count":10.0,"reconnect-delay":604800,"internal_owner":{}`)
	if s := mustParse(t, value).Source; s.Prefetch != 10 || s.URIs[0].Heartbeat != defaultHeartbeat {
		t.Errorf("got %+v", s)
	}
	if got := Warnings(Redact(value)); len(got) != 1 || !strings.Contains(got[0], `"locale"`) {
		t.Errorf("warnings %q", got)
	}
}

var refusals = []struct {
	members, want string
	unsupported   bool
}{
	{`"src-queu":"q","src-queue":null`, `unknown key "src-queu"`, false},
	{`"src-queue":""`, "needs src-queue or src-exchange", false},
	{`"src-exchange":"x"`, "not both", false},
	{`"dest-exchange":"x","dest-queue":"d"`, "not both", false},
	{`"dest-uri":[]`, "dest-uri is missing", false},
	{`"dest-uri":[1]`, "list of URIs", false},
	{`"src-uri":"http://u:secret@127.0.0.1:42600"`, "must start with", false},
	{`"src-uri":"u:secret@127.0.0.1:42600"`, "must start with", false},
	{`"src-uri":"amqp://u:secret%@127.0.0.1:42600"`, "percent-encode", false},
	{`"src-uri":"amqp://u:1?secret@127.0.0.1:42600"`, "percent-encode", false},
	{`"src-uri":"amqp:///u:secret@127.0.0.1:42600"`, "percent-encode", false},
	{`"src-uri":"amqp://u:secret127.0.0.1:42600"`, "an @", false},
	{`"src-uri":"amqp://u%00p:secret@127.0.0.1:42600"`, "NUL", false},
	{`"src-uri":"amqp://u:secret@127.0.0.1:4260000"`, "port", false},
	{`"src-uri":"amqp://u:********@127.0.0.1:42600"`, "placeholder", false},
	{`"src-uri":"amqp://127.0.0.1:42600?heartbeat=x"`, `"heartbeat" must be`, false},
	{`"src-uri":"amqps://127.0.0.1:42600?certfile=c&password=secret&rest"`, "%26", false},
	{`"src-uri":"amqp://127.0.0.1:42600?password=********"`, "placeholder", false},
	{`"src-uri":"amqps://127.0.0.1:42600?verify=none&p%61ssword=secret&Token=secret"`, "verify_peer", false},
	{`"src-uri":"amqp://?virtual_host=v"`, "belongs before", false},
	{`"src-protocol":"amqp10","src-address":"a"`, "amqp10", true},
	{`"dest-address":"a"`, "only for AMQP 1.0", false},
	{`"dest-unroutable":"later"`, "wait, drop", false},
	{`"ack-mode":"later"`, "on-confirm, on-publish, no-ack", false},
	{`"ack-mode":"no-ack","src-delete-after":3`, "needs the ack-mode", false},
	{`"src-delete-after":-1`, "never, queue-length", false},
	{`"prefetch-count":"many"`, "prefetch-count must be", false},
	{`"reconnect-delay":-1`, "seconds", false},
	{`"src-poll":"yes"`, "true or false", false},
	{`"dest-publish-properties":{"prio":1}`, `dest-publish-properties: unknown key "prio"`, false},
	{`"dest-publish-properties":{"expiration":"soon"}`, "milliseconds", false},
	{`"dest-keep-route":true`, "needs dest-queue", false},
	{`"dest-keep-route":true,"dest-queue":"d","dest-uri":"amqp://127.0.0.1:42600"`, "without a host", false},
}

func TestRefusals(t *testing.T) {
	for _, c := range refusals {
		_, err := Parse(with(c.members))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") ||
			errors.Is(err, ErrUnsupported) != c.unsupported {
			t.Errorf("%s: got %v, want %q", c.members, err, c.want)
		}
		if shown := Redact(with(c.members)); strings.Contains(shown, "secret") {
			t.Errorf("Redact gives %s", shown)
		}
	}
}

func TestKeepPasswords(t *testing.T) {
	stored := `{"dest-uri":["amqp://u:one@127.0.0.1:42600","amqp://u:two@127.0.0.1:42601?heartbeat=1&depth=2"],` +
		`"src-queue":"q","src-uri":"amqp://"}`
	shown := Redact(stored)
	if strings.Contains(shown, "one") || strings.Contains(shown, "two") {
		t.Fatalf("Redact gives %s", shown)
	}
	if got := KeepPasswords(shown, stored); got != stored {
		t.Errorf("restored %s", got)
	}
	moved := KeepPasswords(strings.Replace(shown, ":42600", ":42602", 1), stored)
	if _, err := Parse(moved); strings.Contains(moved, "one") || err == nil {
		t.Errorf("a password follows a changed host: %s, %v", moved, err)
	}
	const uri = `"src-uri":"amqp://u:secret@127.0.0.1:42600"`
	remote, local := with(uri), with(uri+`,"src-protocol":"Local"`)
	if got := KeepPasswords(Redact(remote), local) + KeepPasswords(Redact(local), remote); strings.Contains(got, "secret") {
		t.Errorf("a password follows a changed protocol: %s", got)
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range refusals {
		f.Add(with(c.members))
	}
	f.Add(with(`"dest-uri":["amqps://u:p@127.0.0.1:42600/v?depth=1"],"src-queue-args":{"a":[1,{"b":null}]}`))
	f.Fuzz(func(t *testing.T, value string) {
		shown := Redact(value)
		s, err := Parse(value)
		if err != nil {
			return
		}
		if _, err := Parse(KeepPasswords(shown, value)); err != nil {
			t.Errorf("the restored definition is invalid: %v", err)
		}
		for _, u := range append(s.Source.URIs, s.Destination.URIs...) {
			if _, err := Parse(shown); u.HasPassword && err == nil {
				t.Errorf("the password remains in %s", shown)
			}
		}
	})
}
