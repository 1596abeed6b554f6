package migrate

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

func TestVhostsKeepTheirDelayHeader(t *testing.T) {
	from, to, o := startPair(t)
	o.DefinitionsOnly = true
	from.put(`{"value": true}`, "global-parameters", fsm.RabbitMQDefaultsParameter)
	for vhost, mode := range map[string]string{"/": "delayed-exchanges", "plugin": "delayed-exchanges",
		"used": "delayed-exchanges", "new": "any-exchange", "empty": "any-exchange"} {
		from.put(`{"delay_header": "`+mode+`"}`, "vhosts", vhost)
	}
	to.put(`{}`, "vhosts", "used")
	to.put(`{"type": "fanout", "durable": true}`, "exchanges", "used", "x")
	to.put(`{"delay_header": "delayed-exchanges"}`, "vhosts", "empty")
	to.put(`{"description": "ours"}`, "vhosts", "/")
	plan, _ := migrate(t, o)
	wantFinding(t, plan.Differences, "--delay-header delayed-exchanges", `"used"`)
	for vhost, want := range map[string]string{"/": "delayed-exchanges", "plugin": "delayed-exchanges",
		"used": "any-exchange", "new": "any-exchange", "empty": "any-exchange"} {
		if got := to.get("vhosts", vhost).text("delay_header"); got != want {
			t.Errorf("vhost %s has delay_header %q, want %q", vhost, got, want)
		}
	}
	if got := to.get("vhosts", "/").text("description"); got != "ours" {
		t.Errorf("the description of / is now %q", got)
	}
}

func (n *node) hasRabbitMQDefaults() bool {
	return string(n.get("global-parameters", fsm.RabbitMQDefaultsParameter)["value"]) == "true"
}

func TestOnlyAnEmptyClusterGetsTheDefaultsOfTheSource(t *testing.T) {
	from, to, o := startPair(t)
	o.DefinitionsOnly, o.Vhosts = true, []string{"/"}
	from.put(`{"value": true}`, "global-parameters", fsm.RabbitMQDefaultsParameter)
	to.fill("ours", 0, nil)
	plan, result := migrate(t, o)
	wantFinding(t, plan.Differences, "keeps its own defaults", fsm.RabbitMQDefaultsParameter)
	if to.hasRabbitMQDefaults() || !result.Complete {
		t.Errorf("a cluster with a queue has changed its defaults, or the result is incomplete: %+v", result)
	}
	must(t, to.api.Do(t.Context(), http.MethodDelete, adminapi.Path("queues", "/", "ours"), nil, nil))
	migrate(t, o)
	if !to.hasRabbitMQDefaults() {
		t.Error("an empty cluster has kept its defaults")
	}
}

func TestWhatTheExportOmitsIsReported(t *testing.T) {
	from, _, o := startPair(t)
	o.DefinitionsOnly = true
	arguments := amqp.Table{}
	for i := range 300 {
		arguments[fmt.Sprint(i)] = true
	}
	from.fill("many", 0, arguments)
	plan, result := migrate(t, o)
	wantFinding(t, plan.Skipped, "export omits", `"many"`)
	if result.Complete {
		t.Errorf("got %+v", result)
	}
}

func TestChangesInWarrenSurviveARerun(t *testing.T) {
	from, to, o := startPair(t)
	o.DefinitionsOnly = true
	from.put(`{"pattern": "^a", "definition": {"max-length": 1}}`, "policies", "/", "cap")
	from.put(`{"value": {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"}}`,
		"parameters", "shovel", "/", "theirs")
	from.put(userBody("other", "administrator"), "users", "guest")
	o.From.User = url.UserPassword("guest", "other")
	plan, _ := migrate(t, o) // every later request shows that guest kept its password
	wantFinding(t, plan.Differences, "keeps its password", "")
	wantFinding(t, plan.Skipped, "--with-shovels", `shovel "theirs"`)

	to.put(`{"pattern": "^b", "definition": {"max-length": 1}}`, "policies", "/", "cap")
	plan, _ = migrate(t, o)
	wantFinding(t, plan.Differences, "keeps its own version", `policy "cap"`)
	if to.get("policies", "/", "cap").text("pattern") != "^b" || len(to.shovels()) > 0 {
		t.Error("the policy was overwritten, or the shovel copied")
	}

	o.Overwrite, o.WithShovels = true, true
	plan, _ = migrate(t, o)
	wantFinding(t, plan.Differences, "overwritten", `policy "cap"`)
	if to.get("policies", "/", "cap").text("pattern") != "^a" || len(to.shovels()) != 1 {
		t.Error("the policy was not overwritten, or the shovel not copied")
	}
}

func TestSelectedVhostsBringTheirUsers(t *testing.T) {
	from, to, o := startPair(t)
	for _, name := range []string{"wanted", "other"} {
		from.put(`{}`, "vhosts", name)
		from.put(userBody("p", ""), "users", name)
		from.put(`{"configure": "", "write": "", "read": ".*"}`, "permissions", name, name)
	}
	from.fill("jobs", 1, nil)
	o.Vhosts = []string{"wanted"}
	_, result := migrate(t, o)
	if to.get("permissions", "wanted", "wanted") == nil || to.get("users", "other") != nil ||
		to.get("vhosts", "other") != nil || from.messages("jobs") != 1 || !result.Complete {
		t.Errorf("more or less than one vhost was migrated: %+v", result)
	}
}

// rabbitResponses have the shapes of RabbitMQ's, with an export that omits transient objects and
// the settings of vhosts.
var rabbitResponses = map[string]string{
	"/api/whoami":   `{"name": "admin", "tags": "administrator"}`,
	"/api/overview": `{"rabbitmq_version": "4.1.0", "cluster_name": "rabbit@host"}`,
	"/api/nodes": `[[], {"enabled_plugins": ["rabbitmq_management", "rabbitmq_amqp1_0", "rabbitmq_mqtt", "rabbitmq_stomp", "rabbitmq_prometheus",
		"rabbitmq_stream", "rabbitmq_sharding"]}]`,
	"/api/connections": `[{"vhost": "v", "protocol": "AMQP 0-9-1"}, {"vhost": "v", "protocol": "MQTT 3.1.1"},
		{"vhost": "v", "protocol": "AMQP 1-0"}, {"vhost": "v", "protocol": "Web STOMP 1.2"}, {"vhost": "v", "protocol": "stream"},
		{"vhost": "v", "protocol": "SMTP"}]`,
	"/api/vhosts": `[{"name": "v", "description": "listed", "default_queue_type": "undefined",
		"messages": 9, "cluster_state": {"rabbit@host": "running"}}]`,
	"/api/exchanges": `[{"vhost": "v", "name": "", "type": "direct"}, {"vhost": "v", "name": "amq.topic", "type": "topic"},
		{"vhost": "v", "name": "brief", "type": "fanout", "durable": false, "arguments": {}}]`,
	"/api/bindings": `[{"vhost": "v", "source": "", "destination": "transient", "destination_type": "queue"},
		{"vhost": "v", "source": "brief", "destination": "transient", "destination_type": "queue", "routing_key": "", "arguments": {}},
		{"vhost": "v", "source": "amq.topic", "destination": "stomp-subscription-random", "destination_type": "queue", "routing_key": "news"},
		{"vhost": "v", "source": "amq.topic", "destination": "stomp-subscription-kept", "destination_type": "queue", "routing_key": "news"},
		{"vhost": "v", "source": "brief", "destination": "amq.gen-1", "destination_type": "queue", "routing_key": "", "arguments": {}}]`,
	"/api/queues": `[{"vhost": "v", "name": "transient", "type": "classic", "arguments": []},
		{"vhost": "v", "name": "replicated", "type": "quorum", "durable": true, "exclusive": null},
		{"vhost": "v", "name": "log", "type": "stream", "durable": true, "messages": 9},
		{"vhost": "v", "name": "amq.gen-1", "type": "classic"},
		{"vhost": "v", "name": "mqtt-subscription-aqos1", "type": "classic"},
		{"vhost": "v", "name": "stomp-subscription-random", "type": "classic", "auto_delete": true},
		{"vhost": "v", "name": "stomp-subscription-kept", "type": "classic", "durable": true},
		{"vhost": "v", "name": "federation: x -> y", "type": "classic", "arguments": {"x-internal-purpose": "federation"}},
		{"vhost": "v", "name": "invalid", "type": "classic", "arguments": {"x-message-ttl": "soon"}}]`,
	"/api/definitions": `{"vhosts": [{"name": "v"}], "global_parameters": [{"name": "cluster_name", "value": "prod"}],
		"policies": [{"vhost": "v", "name": "ha", "pattern": ".*", "definition": {"ha-mode": "all"}}],
		"queues": [{"vhost": "v", "name": "replicated", "durable": true, "arguments": {}},
			{"vhost": "v", "name": "log", "durable": true, "arguments": {"x-queue-type": "stream"}}]}`,
}

func TestDefinitionsOfRabbitMQ(t *testing.T) {
	_, to, o := startPair(t)
	to.awaitStreams()
	rabbit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(rabbitResponses[r.URL.Path]))
	}))
	defer rabbit.Close()
	o.From, _ = ParseManagementURL(rabbit.URL)
	o.DefinitionsOnly = true
	plan, result := migrate(t, o)
	if result.Complete {
		t.Error("the result is complete, although a queue was refused")
	}
	if !to.hasRabbitMQDefaults() {
		t.Error("the cluster lacks RabbitMQ's defaults")
	}
	if got := to.get("vhosts", "v").text("delay_header"); got != "delayed-exchanges" {
		t.Errorf("the vhost has delay_header %q, want delayed-exchanges", got)
	}
	for text, object := range map[string]string{"amq.": "amq.gen-1",
		"MQTT sessions": "aqos1", "federation": "x -> y", "lacks these plugins": "rabbitmq_sharding",
		"Transient STOMP": "stomp-subscription-random",
		"cluster name":    "prod", "x-message-ttl": `"invalid"`} {
		wantFinding(t, plan.Skipped, text, object)
	}
	for text, object := range map[string]string{"20 deliveries": "replicated", "counts as 4": "replicated",
		"ha-mode": `"ha"`, "settings of its own": "rabbitmq_prometheus",
		"serves MQTT": "MQTT 3.1.1", "retained messages": "rabbitmq_mqtt"} {
		wantFinding(t, plan.Differences, text, object)
	}
	wantFinding(t, plan.Differences, "serves AMQP 1.0", "AMQP 1-0")
	wantFinding(t, plan.Skipped, "protocols", "SMTP")
	wantFinding(t, plan.Differences, "--stream-addr", "stream (connections: 1)")
	wantFinding(t, plan.Differences, "--stream-addr", "rabbitmq_stream")
	wantFinding(t, plan.Differences, "--stomp-addr", "Web STOMP 1.2")
	wantFinding(t, plan.Differences, "--stomp-addr", "rabbitmq_stomp")
	if report := fmt.Sprint(plan.Skipped); strings.Contains(report, "AMQP 1") || strings.Contains(report, "amqp1_0") {
		t.Errorf("AMQP 1.0 is reported as unsupported: %s", report)
	}
	if report := fmt.Sprint(plan.Differences); strings.Contains(report, "cluster_state") {
		t.Errorf("statistics were taken for settings: %s", report)
	}
	if v := to.get("vhosts", "v"); v.text("description") != "listed" || v.text("default_queue_type") != "classic" {
		t.Errorf("the vhost is %s", v)
	}
	ch := to.channel("v")
	for name, arguments := range map[string]amqp.Table{"transient": nil, "replicated": {"x-queue-type": "quorum"},
		"log": {"x-queue-type": "stream"}} {
		_, err := ch.QueueDeclare(name, arguments != nil, false, false, false, arguments) // as at the source
		must(t, err)
	}
	publish(t, ch, "brief", "", 1, nil)
	if _, ok, err := ch.Get("transient", true); !ok {
		t.Errorf("the transient exchange or its binding is missing: %v", err)
	}
	publish(t, ch, "amq.topic", "news", 1, nil)
	if _, ok, err := ch.Get("stomp-subscription-kept", true); !ok {
		t.Errorf("the durable STOMP subscription or its binding is missing: %v", err)
	}
	if n := plan.Definitions["queues"]; n.Created != 4 || n.Skipped != 1 || plan.Definitions["bindings"].Skipped != 0 {
		t.Errorf("got the counts %+v", plan.Definitions)
	}
}

func FuzzDefinitions(f *testing.F) {
	f.Add([]byte(rabbitResponses["/api/definitions"]))
	f.Add([]byte(`{"queues": [null, [], {"arguments": 7}], "vhosts": [{"metadata": []}]}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		d, err := parseDefinitions(file)
		if err != nil {
			return
		}
		var r remarks
		exclude(d, nil, false, &r)
		adapt(d, overview{}, nil, &r)
		newMerge(definitions{"vhosts": {objectOf(map[string]string{"name": "v"})}}, "guest", false, &r).reduce(d)
		if _, err := d.encode(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestPlanNamesTheAdministratorsThatItCreates(t *testing.T) {
	from, _, o := startPair(t)
	from.put(`{"password_hash": "", "tags": "monitoring,administrator"}`, "users", "root")
	from.put(`{"password_hash": "", "tags": "monitoring"}`, "users", "watcher")
	plan := prepare(t, o).Plan
	wantFinding(t, plan.Differences, "become administrators", `"root"`)
	if report := fmt.Sprint(plan.Differences); strings.Contains(report, "watcher") {
		t.Errorf("another user is named: %s", report)
	}
}

func TestPlanNamesAnAMQPAddressThatWasNotChecked(t *testing.T) {
	_, _, o := startPair(t)
	closed := httptest.NewServer(nil)
	closed.Close()
	o.AMQP, _ = ParseAMQPURL(closed.Listener.Addr().String())
	wantFinding(t, prepare(t, o).Plan.Differences, "cannot reach "+o.AMQP.Host, "")
}

func TestStreamsAreComparedByTheirRetention(t *testing.T) {
	stream := func(age string) object {
		return object{"name": []byte(`"s"`), "arguments": []byte(`{"x-max-age":"` + age + `"}`)}
	}
	for age, same := range map[string]bool{"24h": true, "25h": false} {
		var r remarks
		newMerge(definitions{"queues": {stream("1D")}}, "guest", false, &r).needs("queues", stream(age))
		if reflect.ValueOf(r).IsZero() != same {
			t.Errorf("%s: %+v", age, r)
		}
	}
}

func TestTracingFlagIsReported(t *testing.T) {
	from, to, o := startPair(t)
	o.DefinitionsOnly = true
	from.put(`{"tracing": true}`, "vhosts", "/")
	from.put(`{"tracing": true}`, "vhosts", "new")
	plan, _ := migrate(t, o)
	wantFinding(t, plan.Differences, "warren trace", `"/"`)
	wantFinding(t, plan.Differences, "warren trace", `"new"`)
	if strings.Count(fmt.Sprint(plan.Differences), "warren trace") != 1 || string(to.get("vhosts", "new")["tracing"]) != "true" {
		t.Errorf("the flag must be copied, and reported once: %v", plan.Differences)
	}
}

func TestSelectedVhostsKeepTheirMQTTMappings(t *testing.T) {
	parameter := func(name, value string) object {
		return object{"name": []byte(`"` + name + `"`), "value": []byte(value)}
	}
	ports := parameter("mqtt_port_to_vhost_mapping", `{"1884":"plant","1885":"other"}`)
	d := definitions{"vhosts": {objectOf(map[string]string{"name": "plant"})},
		"global_parameters": {ports, parameter("mqtt_default_vhosts", `{"CN=a":"other"}`), parameter("own", `{"a":"plant"}`)}}
	if err := (&source{only: []string{"plant"}}).restrict(d); err != nil {
		t.Fatal(err)
	}
	if got := d["global_parameters"]; len(got) != 1 || !reflect.DeepEqual(got[0], ports) {
		t.Errorf("got %s, want only %s", got, ports)
	}
}
