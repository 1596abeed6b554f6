//go:build rabbitmq

package rabbitmq

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// request is sent to both brokers. In its texts, § stands for the name of the test's vhost and user.
type request struct {
	line, body string
	// For a difference that docs/reference/management-api.md lists, the outcome at each broker.
	rabbit, warren string
}

func same(line, body string) request { return request{line: line, body: body} }

func neither(line, body string) request { return request{line, body, "refused", "refused"} }

func onlyRabbitMQ(line, body string) request { return request{line, body, "accepted", "refused"} }

func onlyWarren(line, body string) request { return request{line, body, "refused", "accepted"} }

// outcome returns "refused", "accepted", or the answer to a GET with its keys sorted.
func (r request) outcome(t *testing.T, b *broker) (outcome string, answer []byte) {
	expand := strings.NewReplacer("§", "requests").Replace
	method, path, _ := strings.Cut(expand(r.line), " ")
	status, answer, err := proctest.Request(http.DefaultClient, method, "http://guest:guest@"+b.http+"/api/"+path, expand(r.body))
	switch {
	case status == 0:
		t.Fatal(err)
	case status >= http.StatusBadRequest:
		return "refused", answer
	case method != http.MethodGet:
		return "accepted", answer
	}
	var value any
	must(t, json.Unmarshal(answer, &value))
	sorted, err := json.Marshal(value)
	must(t, err)
	return string(sorted), nil
}

// inRabbitMQ3 holds the outcomes in which RabbitMQ 3.13 differs from 4.2, by request line and body.
var inRabbitMQ3 = map[string]string{
	"GET vhosts/§?columns=description,tags,tracing,default_queue_type": `{"default_queue_type":"undefined",` +
		`"description":"d","tags":["a","b"],"tracing":false}`,
	"GET queues/§/defaults?columns=arguments":       `{"arguments":{}}`,
	shovelRequests[0].line + shovelRequests[0].body: "refused",
	"GET parameters/shovel/§/s":                     "refused",
}

func testRequests(t *testing.T, rabbit *broker) {
	w := startWarren(t, 1)
	await(t, "feature level 10", func() bool { return w.status(t).FeatureLevel >= 10 })
	for _, list := range [][]request{accessRequests, policyRequests, topologyRequests, shovelRequests, deletions} {
		for _, r := range list {
			theirs, theirAnswer := r.outcome(t, rabbit)
			ours, ourAnswer := r.outcome(t, w.broker)
			if want, differs := inRabbitMQ3[r.line+r.body]; differs && rabbit.isRabbitMQ3(t) {
				r.rabbit, r.warren = want, ours // the run with RabbitMQ 4 checks Warren's
			}
			if r.rabbit == "" && (ours != theirs || ours == "refused") || r.rabbit != "" && (theirs != r.rabbit || ours != r.warren) {
				t.Errorf("%s %.200s\nRabbitMQ: %.300s %.200s\nWarren: %.300s %.200s", r.line, r.body, theirs, theirAnswer, ours, ourAnswer)
			}
		}
	}
}

// nameList returns a pattern for n names, as a JSON string.
func nameList(n int) string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf(`team%d\\.orders\\.created`, i)
	}
	return `"^(` + strings.Join(names, "|") + `)$"`
}

const allPatterns = `"configure":".*","write":".*","read":".*"`

var accessRequests = []request{
	same("PUT vhosts/§", `{"name":"§","description":"d","tags":"a, b","tracing":false,"owner":"team"}`),
	same("GET vhosts/§?columns=description,tags,tracing,default_queue_type", ""),
	same("PUT users/§", `{"password":"p","administrator":"true","permissions":{"§":{`+allPatterns+`}}}`),
	same("GET users/§?columns=tags,limits", ""),
	same("GET permissions/§/§", ""),
	same("PUT users/§", `{"password":"p","tags":["policymaker","b","a"],"email":"e","has-password":"true","password_confirm":"p"}`),
	same("GET users/§?columns=tags", ""),
	onlyRabbitMQ("PUT users/§", `{"passwd":"p","tags":""}`),
	same("PUT users/§", `{"password_hash":"","tags":"","hashing_algorithm":null,"comment":"certificate"}`),
	same("PUT permissions/§/§?_=1", `{"scope":"client",`+allPatterns+`}`),
	same("PUT permissions/§/§", `{"configure":"","write":"^$","read":`+nameList(1000)+`,"id":7}`),
	same("GET permissions/§/§", ""),
	neither("PUT permissions/§/§", `{"configure":"","write":"","read":`+nameList(1700)+`}`),
	onlyRabbitMQ("PUT permissions/§/§", `{"configure":"","write":"","read":"(a)\\1"}`),
	onlyRabbitMQ("PUT permissions/§/§", `{"exchange":"x",`+allPatterns+`}`),
	same("PUT topic-permissions/§/§", `{"exchange":"amq.topic",`+allPatterns+`}`),
	same("GET topic-permissions/§/§", ""),
	same("PUT user-limits/§/max-channels", `{"value":5,"comment":null}`),
	same("GET user-limits/§", ""),
	same("PUT vhost-limits/§/max-queues", `{"value":-1,"component":"vhost-limits"}`),
	{"GET vhost-limits/§", "", `[{"value":{"max-queues":-1},"vhost":"requests"}]`, "[]"},
}

var policyRequests = []request{
	same("PUT policies/§/p", `{"pattern":`+nameList(1000)+`,"definition":{"max-length":5},"description":"d","state":"present"}`),
	same("GET policies/§/p", ""),
	same("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":9},"apply-to":"queues","apply_to":"queues","priority":-1}`),
	same("GET policies/§", ""),
	same("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":9},"apply_to":"all"}`),
	onlyRabbitMQ("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":9},"apply_to":"exchanges"}`),
	neither("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":9},"apply-to":null}`),
	neither("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":"9"}}`),
	neither("PUT policies/§/p", `{"pattern":"^z","definition":{"expires":9.0}}`),
	same("PUT operator-policies/§/p", `{"pattern":"^z","definition":{"expires":9},"apply-to":"queues","tags":[]}`),
	same("GET operator-policies/§/p", ""),
	same("PUT operator-policies/§/p", `{"pattern":"^z","definition":{"expires":9}}`),
	same("GET operator-policies/§/p", ""),
}

var topologyRequests = []request{
	same("PUT exchanges/§/x", `{"type":"headers","durable":"true","arguments":[],"comment":"c"}`),
	same("GET exchanges/§/x?columns=type,durable,auto_delete,internal,arguments", ""),
	same("PUT exchanges/§/defaults", `{"type":"topic","autoDelete":true}`),
	same("GET exchanges/§/defaults?columns=type,durable,auto_delete,internal,arguments", ""),
	onlyRabbitMQ("PUT exchanges/§/misspelled", `{"type":"topic","Durable":true}`),
	same("PUT queues/§/defaults", `{}`),
	same("GET queues/§/defaults?columns=type,durable,auto_delete", ""),
	{"GET queues/§/defaults?columns=arguments", "", `{"arguments":{"x-queue-type":"classic"}}`, `{"arguments":{}}`},
	same("PUT queues/§/q", `{"durable":true,"exclusive":false,"type":"classic","arguments":{"x-queue-type":"classic","own":[1.5,{"a":true}]}}`),
	same("GET queues/§/q?columns=type,durable,auto_delete,arguments", ""),
	onlyWarren("PUT queues/§/defaults", `{"arguments":{"x-queue-type":""}}`),
	neither("PUT queues/§/module", `{"durable":true,"arguments":{"x-queue-type":"rabbit_classic_queue"}}`),
	neither("PUT queues/§/text", `{"durable":true,"arguments":{"x-max-length":"9"}}`),
	neither("PUT queues/§/float", `{"durable":true,"arguments":{"x-max-length":9.0}}`),
	neither("PUT queues/§/null", `{"durable":true,"arguments":{"x-max-length":null}}`),
	same("PUT queues/§/s", `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-age":"1D"}}`),
	onlyWarren("PUT queues/§/s", `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-age":"24h"}}`),
	same("POST bindings/§/e/x/q/q", `{"routing_key":"a.#/b c","arguments":{"x-match":"any","n":1},"properties_key":"","destination_type":"q"}`),
	same("GET bindings/§/e/x/q/q", ""),
	{"GET exchanges/§/missing/bindings/source", "", "[]", "refused"},
	same("POST exchanges/§/amq.default/publish", `{"properties":{"delivery_mode":2,"headers":{},"own":1},"routing_key":"q",
		"payload":"m","payload_encoding":"string","delivery_mode":"2","props":{},"headers":{}}`),
	onlyRabbitMQ("POST exchanges/§/x/publish", `{"properties":{"deliveryMode":2},"routing_key":"","payload":"m","payload_encoding":"string"}`),
	same("POST exchanges/§/x/publish", `{"properties":{"content-type":"text/plain"},"routing_key":"","payload":"m","payload_encoding":"string"}`),
	same("POST queues/§/q/get?_=1", `{"count":"1","ackmode":"ack_requeue_false","encoding":"auto","truncate":"50000","timeout":5}`),
	same("POST definitions/§?_=1", `{"queues":[{"name":"imported","durable":true,"auto_delete":false,"arguments":{},"comment":"c"}]}`),
	same("GET queues/§?page=1&page_size=50&name=&use_regex=false&pagination=true&sort=name&columns=name&lengths_age=60&lengths_incr=5", ""),
	same("PUT vhosts/§", `{"default_queue_type":"quorum"}`),
	same("PUT queues/§/typed", `{"durable":true}`),
	same("GET queues/§/typed?columns=arguments", ""),
}

func shovelWith(query, members string) string {
	return `{"component":"shovel","value":{"src-uri":"amqp://guest:guest@/§` + query +
		`","src-queue":"q","dest-uri":["amqp:///§"],"dest-queue":"imported"` + members + `}}`
}

var shovelRequests = []request{
	same("PUT parameters/shovel/§/s", shovelWith("?heartbeat&locale=en_US&verify=none&password=p&a=b;c", `,"internal":false`)),
	same("GET parameters/shovel/§/s", ""),
	same("PUT parameters/shovel/§/s", shovelWith("", `,"reconnect-delay":604800,"src-prefetch-count":10.0`)),
	same("GET parameters/shovel/§", ""),
	neither("PUT parameters/shovel/§/s", shovelWith("", `,"comment":"c"`)),
	neither("PUT parameters/shovel/§/s", shovelWith("?virtual_host=other", "")),
}

var deletions = []request{
	same("DELETE parameters/shovel/§/s", `{"component":"shovel","value":{}}`),
	same("DELETE policies/§/p?_=1", `{"pattern":"^z","definition":{}}`),
	same("DELETE queues/§/q/contents?force=true", ""),
	onlyRabbitMQ("DELETE queues/§/q/contents?count=1", ""),
	onlyRabbitMQ("DELETE queues/§/imported?if_empty=true", ""),
	same("DELETE queues/§/q?if_empty=false&if-unused=false", `{"durable":true,"arguments":{}}`),
	same("DELETE exchanges/§/x?if-empty=false", `{"type":"headers"}`),
	same("DELETE permissions/§/§", `{"scope":"client"}`),
	onlyRabbitMQ("DELETE operator-policies/§/p?dry_run=true", ""),
	same("DELETE users/§", `{"tags":""}`),
	same("DELETE vhosts/§", `{"tracing":false}`),
}
