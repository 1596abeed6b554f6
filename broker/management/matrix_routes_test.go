package management_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// entry describes one route for the matrix test. Its expectations are written independently of the
// routing table.
type entry struct {
	route      string // as in management.Routes
	path, body string
	allowed    rule
	status     int // if allowed
	// refusal is the status for a user with a management tag who is not allowed. Zero means 401.
	refusal int
	// prepare puts the state in place that the request changes. It runs at first and after each
	// allowed request, and is nil for a request that changes nothing.
	prepare  func(*matrix)
	shows    string // a part of the body if allowed; may be ""
	unlogged bool   // the request changes nothing, although it needs prepare
}

const (
	policyBody     = `{"pattern":"^none$","definition":{"max-length":1}}`
	permissionBody = `{"configure":"a","write":"b","read":"c"}`
	topicBody      = `{"exchange":"amq.topic","write":"a","read":"b"}`
	keyBody        = `{"routing_key":"k"}`
	limitBody      = `{"value":1000}`

	strangerConnection = "strangerhost:1%20-%3E%20broker:5672"
	queueBinding       = "bindings/vhome/e/vhome-x/q/vhome-q"
	exchangeBinding    = "bindings/vhome/e/vhome-x/e/vhome-y"
)

var userBody = fmt.Sprintf(`{"password_hash":%q,"tags":""}`, webtest.Hash)

// read describes a GET that succeeds with 200.
func read(pattern, path string, allowed rule, shows string) entry {
	return entry{route: "GET " + pattern, path: path, allowed: allowed, status: 200, shows: shows}
}

// find is like read, for an object that does not seem to exist if it is hidden.
func find(pattern, path string, allowed rule, shows string) entry {
	e := read(pattern, path, allowed, shows)
	e.refusal = 404
	return e
}

// create describes a PUT of an object that does not exist.
func create(pattern, path, body string, allowed rule, status int) entry {
	return entry{route: "PUT " + pattern, path: path, body: body, allowed: allowed, status: status,
		prepare: func(m *matrix) { m.root.Do("DELETE", "/api/"+path, "") }}
}

// repeat describes a PUT of an object that already exists.
func repeat(pattern, path, body string, allowed rule) entry {
	return entry{route: "PUT " + pattern, path: path, body: body, allowed: allowed, status: 204,
		prepare: request("PUT", path, body)}
}

// redeclare is repeat for a queue or an exchange, which writes nothing to the log.
func redeclare(pattern, path, body string, allowed rule) entry {
	e := repeat(pattern, path, body, allowed)
	e.unlogged = true
	return e
}

// remove describes a DELETE of an object that a PUT with body creates.
func remove(pattern, path, body string, allowed rule) entry {
	return entry{route: "DELETE " + pattern, path: path, allowed: allowed, status: 204,
		prepare: request("PUT", path, body)}
}

func request(method, path, body string) func(*matrix) {
	return func(m *matrix) { m.root.Must(method, "/api/"+path, body) }
}

func refill(m *matrix) { m.publish("vhome", "vhome-q") }

// entries lists the matrix's requests. Every route needs at least one.
var entries = slices.Concat(objectEntries, clusterEntries, definitionsEntries, settingsEntries, shovelEntries,
	federationEntries, backupEntries, traceEntries, cursorEntries, mqttEntries, delayedEntries, trashEntries)

var objectEntries = []entry{
	read("overview", "overview", tagged, "Warren"),
	{route: "PUT queues/{}/{}/pause", path: "queues/vhome/vhome-q/pause", allowed: may("c"), status: 204,
		prepare: request("PUT", "queues/vhome/vhome-q/resume", "")},
	repeat("queues/{}/{}/resume", "queues/vhome/vhome-q/resume", "", may("c")),
	read("history", "history", tagged, "samples"),
	read("queues/{}/{}/history", "queues/vhome/vhome-held/history", seesContents, "samples"),
	read("whoami", "whoami", tagged, "user."),
	read("cluster-name", "cluster-name", tagged, "name"),
	read("nodes", "nodes", monitors, "warren@n2"),
	read("nodes/{}", "nodes/warren@n1", monitors, "warren@n1"),
	{route: "GET aliveness-test/{}", path: "aliveness-test/vhome", allowed: may("cwr"), status: 200,
		prepare: func(*matrix) { advance(time.Second) }}, // until unused delivery marks are withdrawn
	read("health/checks/alarms", "health/checks/alarms", tagged, "ok"),
	read("health/checks/local-alarms", "health/checks/local-alarms", tagged, "ok"),
	read("health/checks/virtual-hosts", "health/checks/virtual-hosts", tagged, "ok"),
	read("health/checks/node-is-quorum-critical", "health/checks/node-is-quorum-critical", tagged, "ok"),

	read("connections", "connections", tagged, ""),
	read("connections/username/{}", "connections/username/stranger", monitors, "strangerhost"),
	{route: "DELETE connections/username/{}", path: "connections/username/stranger", allowed: administers,
		status: 204, prepare: (*matrix).reconnect},
	find("connections/{}", "connections/"+strangerConnection, monitors, "strangerhost"),
	{route: "DELETE connections/{}", path: "connections/" + strangerConnection, allowed: administers,
		status: 204, prepare: (*matrix).reconnect},
	read("connections/{}/channels", "connections/"+strangerConnection+"/channels", tagged, ""),
	{route: "GET connections/{}/sessions", path: "connections/" + strangerConnection + "/sessions", allowed: monitors,
		status: 400, refusal: 404, shows: "only AMQP 1.0"},
	read("vhosts/{}/connections", "vhosts/vhome/connections", seesVhost, ""),
	read("channels", "channels", tagged, ""),
	find("channels/{}", "channels/"+strangerConnection+"%20(1)", monitors, "tag-strangerhost"),
	read("vhosts/{}/channels", "vhosts/vhome/channels", seesVhost, ""),
	read("consumers", "consumers", tagged, ""),
	read("consumers/{}", "consumers/vhome", seesVhost, ""),

	read("queues", "queues", tagged, ""),
	read("queues/{}", "queues/vhome", seesContents, "vhome-exclusive"),
	read("queues/{}/{}", "queues/vhome/vhome-held", seesContents, `"consumers":1`),
	read("queues/{}/{}", "queues/vhome/vhome-exclusive", seesContents, `"exclusive":true`),
	create("queues/{}/{}", "queues/vhome/vhome-new", "", may("c"), 201),
	redeclare("queues/{}/{}", "queues/vhome/vhome-q", "", may("c")),
	create("queues/{}/{}", "queues/vhome/vhome-dl", `{"arguments":{"x-dead-letter-exchange":"vhome-x"}}`,
		may("cwr"), 201),
	remove("queues/{}/{}", "queues/vhome/vhome-new", "", may("c")),
	{route: "DELETE queues/{}/{}", path: "queues/vhome/vhome-missing", allowed: may("c"), status: 404},
	{route: "DELETE queues/{}/{}/contents", path: "queues/vhome/vhome-q/contents", allowed: may("r"),
		status: 204, prepare: refill},
	{route: "POST queues/{}/{}/get", path: "queues/vhome/vhome-q/get", body: `{"ackmode":"ack_requeue_false"}`,
		allowed: may("r"), status: 200, prepare: refill, shows: "body"},
	read("queues/{}/{}/messages", "queues/vhome/vhome-held/messages", may("r"), `"holder"`),
	{route: "POST queues/{}/{}/move", path: "queues/vhome/vhome-q/move", body: `{"target":"nowhere"}`,
		allowed: may("r"), status: 200, prepare: refill},
	{route: "POST queues/{}/{}/move", path: "queues/vhome/vhome-q/move",
		body: `{"target":"queue","to":"vhome-moved"}`, allowed: may("wr"), status: 200, prepare: refill},
	read("queues/{}/{}/bindings", "queues/vhome/vhome-q/bindings", seesContents, "vhome-x"),
	read("whoami/queues/{}/{}", "whoami/queues/vhome/vhome-q", seesContents, `"configure":`),
	read("whoami/exchanges/{}/{}", "whoami/exchanges/vhome/vhome-x", seesContents, `"write":`),

	read("exchanges", "exchanges", tagged, ""),
	read("exchanges/{}", "exchanges/vhome", seesContents, "vhome-x"),
	read("exchanges/{}/{}", "exchanges/vhome/vhome-x", seesContents, "vhome-x"),
	create("exchanges/{}/{}", "exchanges/vhome/vhome-new", "", may("c"), 201),
	redeclare("exchanges/{}/{}", "exchanges/vhome/vhome-x", "", may("c")),
	create("exchanges/{}/{}", "exchanges/vhome/vhome-ae", `{"arguments":{"alternate-exchange":"vhome-x"}}`,
		may("cwr"), 201),
	remove("exchanges/{}/{}", "exchanges/vhome/vhome-new", "", may("c")),
	read("exchanges/{}/{}/bindings/source", "exchanges/vhome/vhome-x/bindings/source", seesContents, "vhome-q"),
	read("exchanges/{}/{}/bindings/destination", "exchanges/vhome/vhome-y/bindings/destination", seesContents,
		"vhome-x"),

	read("bindings", "bindings", tagged, ""),
	read("bindings/{}", "bindings/vhome", seesContents, "vhome-x"),
	read("bindings/{}/e/{}/q/{}", queueBinding, seesContents, "vhome-x"),
	read("bindings/{}/e/{}/e/{}", exchangeBinding, seesContents, "vhome-x"),
	read("bindings/{}/e/{}/q/{}/{}", queueBinding+"/~", seesContents, "vhome-x"),
	read("bindings/{}/e/{}/e/{}/{}", exchangeBinding+"/~", seesContents, "vhome-x"),
	{route: "POST bindings/{}/e/{}/q/{}", path: queueBinding, body: keyBody, allowed: may("wr"), status: 201,
		prepare: func(m *matrix) { m.root.Do("DELETE", "/api/"+queueBinding+"/k", "") }},
	{route: "POST bindings/{}/e/{}/e/{}", path: exchangeBinding, body: keyBody, allowed: may("wr"), status: 201,
		prepare: func(m *matrix) { m.root.Do("DELETE", "/api/"+exchangeBinding+"/k", "") }},
	{route: "DELETE bindings/{}/e/{}/q/{}/{}", path: queueBinding + "/k", allowed: may("wr"), status: 204,
		prepare: request("POST", queueBinding, keyBody)},
	{route: "DELETE bindings/{}/e/{}/e/{}/{}", path: exchangeBinding + "/k", allowed: may("wr"), status: 204,
		prepare: request("POST", exchangeBinding, keyBody)},

	{route: "POST removals/{}/preview", path: "removals/vhome/preview", body: `{"action":"purge","names":["vhome-q"]}`,
		allowed: seesContents, status: 200},

	read("policies", "policies", tagged, ""),
	read("policies/{}", "policies/vhome", seesContents, "vhome-p"),
	read("policies/{}/{}", "policies/vhome/vhome-p", seesContents, "vhome-p"),
	create("policies/{}/{}", "policies/vhome/vhome-new", policyBody, makesPolicies, 201),
	remove("policies/{}/{}", "policies/vhome/vhome-new", policyBody, makesPolicies),
	{route: "POST policies/{}/{}/preview", path: "policies/vhome/vhome-p/preview", body: policyBody, allowed: makesPolicies, status: 200},
	{route: "POST operator-policies/{}/{}/preview", path: "operator-policies/vhome/vhome-p/preview", body: policyBody,
		allowed: administers, status: 200},
	read("operator-policies", "operator-policies", tagged, ""),
	read("operator-policies/{}", "operator-policies/vhome", seesContents, "vhome-p"),
	read("operator-policies/{}/{}", "operator-policies/vhome/vhome-p", seesContents, "vhome-p"),
	create("operator-policies/{}/{}", "operator-policies/vhome/vhome-new", policyBody, administers, 201),
	remove("operator-policies/{}/{}", "operator-policies/vhome/vhome-new", policyBody, administers),

	read("vhost-limits", "vhost-limits", tagged, ""),
	read("vhost-limits/{}", "vhost-limits/vhome", seesVhost, "max-queues"),
	create("vhost-limits/{}/{}", "vhost-limits/vhome/max-connections", limitBody, administers, 204),
	remove("vhost-limits/{}/{}", "vhost-limits/vhome/max-connections", limitBody, administers),
	read("user-limits", "user-limits", tagged, ""),
	read("user-limits/{}", "user-limits/bystander", tagged, ""),
	create("user-limits/{}/{}", "user-limits/bystander/max-connections", limitBody, administers, 204),
	remove("user-limits/{}/{}", "user-limits/bystander/max-connections", limitBody, administers),

	read("vhosts", "vhosts", tagged, ""),
	find("vhosts/{}", "vhosts/vhome", seesVhost, "vhome"),
	create("vhosts/{}", "vhosts/vnew", "", administers, 201),
	repeat("vhosts/{}", "vhosts/vhome", "", administers),
	remove("vhosts/{}", "vhosts/vnew", "", administers),

	read("users", "users", administers, webtest.Hash),
	read("users/without-permissions", "users/without-permissions", administers, "user.management.no-entry."),
	{route: "POST users/bulk-delete", path: "users/bulk-delete", body: `{"users":["new"]}`, allowed: administers,
		status: 204, prepare: request("PUT", "users/new", userBody)},
	read("users/{}", "users/bystander", administers, webtest.Hash),
	create("users/{}", "users/new", userBody, administers, 201),
	remove("users/{}", "users/new", userBody, administers),

	read("permissions", "permissions", administers, "bystander"),
	read("users/{}/permissions", "users/bystander/permissions", administers, "vsecret"),
	read("vhosts/{}/permissions", "vhosts/vsecret/permissions", administers, "bystander"),
	read("permissions/{}/{}", "permissions/vsecret/bystander", administers, "bystander"),
	create("permissions/{}/{}", "permissions/vhome/bystander", permissionBody, administers, 201),
	remove("permissions/{}/{}", "permissions/vhome/bystander", permissionBody, administers),

	read("topic-permissions", "topic-permissions", administers, "bystander"),
	read("users/{}/topic-permissions", "users/bystander/topic-permissions", administers, "vsecret"),
	read("vhosts/{}/topic-permissions", "vhosts/vsecret/topic-permissions", administers, "bystander"),
	read("topic-permissions/{}/{}", "topic-permissions/vsecret/bystander", administers, "amq.topic"),
	read("topic-permissions/{}/{}/{}", "topic-permissions/vsecret/bystander/amq.topic", administers, "amq.topic"),
	create("topic-permissions/{}/{}", "topic-permissions/vhome/bystander", topicBody, administers, 201),
	remove("topic-permissions/{}/{}", "topic-permissions/vhome/bystander", topicBody, administers),
	{route: "DELETE topic-permissions/{}/{}/{}", path: "topic-permissions/vhome/bystander/amq.topic",
		allowed: administers, status: 204, prepare: request("PUT", "topic-permissions/vhome/bystander", topicBody)},
}
