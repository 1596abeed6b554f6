package compat

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the state that feature level 3 adds. That state is in a virtual host
// of its own, because its settings would change the other steps of the scenario.

const importsLevel = 3

func importedVhost(vhost string) string { return vhost + "-imported" }

// definitionsTemplate takes the name of the virtual host.
const definitionsTemplate = `{
"global_parameters": [{"name": "%[1]s", "value": {"big": 9007199254740993}}],
"vhosts": [{"name": "%[1]s", "description": "größe", "tags": ["a", "b"], "default_queue_type": "quorum",
	"delay_header": "delayed-exchanges", "protected_from_deletion": true, "tracing": true}],
"permissions": [{"vhost": "%[1]s", "user": "guest", "configure": ".*", "write": ".*", "read": ".*"}],
"policies": [{"vhost": "%[1]s", "name": "federated", "pattern": "^plain$",
	"definition": {"federation-upstream-set": "all", "max-length": 10}}],
"parameters": [{"vhost": "%[1]s", "component": "shovel", "name": "lasting", "value": {
	"src-uri": "amqp:///%[1]s", "src-queue": "in", "dest-uri": "amqp:///%[1]s", "dest-queue": "out",
	"src-predeclared": true, "dest-predeclared": true, "dest-keep-route": true, "reconnect-delay": 0.1}}]
}`

// request sends a management request, which only the process that writes a fixture serves.
func (s *session) request(method, path, body string) string {
	s.t.Helper()
	_, answer, err := proctest.Request(&http.Client{Timeout: timeout}, method, "http://guest:guest@"+s.node.http+"/api/"+path, body)
	check(s.t, err)
	return string(answer)
}

// writeImported uses every command of the level.
func writeImported(parent *session) {
	name := importedVhost(parent.vhost)
	root := parent.node.connect(parent.t, "/")
	defer root.close()
	root.bind(fsm.EventExchange, "events-"+name, "parameter.cleared", nil)
	root.request("POST", "definitions", fmt.Sprintf(definitionsTemplate, name))
	root.request("PUT", "global-parameters/deleted", `{"value": 1}`)
	root.request("DELETE", "global-parameters/deleted", "")
	await(root.t, "an event", func() bool { return len(root.peek("events-"+name)) == 1 })

	s := parent.node.connect(parent.t, name)
	defer s.close()
	s.queue("out", nil)
	s.queue("in", nil, "a")
	s.awaitIDs("out", "a")
	s.awaitIDs("in", "")

	s.exchange("hashed", "x-consistent-hash", nil)
	s.bind("hashed", "hashed-1", "1", nil)
	s.bind("hashed", "hashed-2", "2", nil)
	publishHashed(s)

	s.queue("unique", table{"x-message-deduplication": true})
	s.exchange("unique", "x-message-deduplication", table{"x-cache-size": 10})
	s.bind("unique", "behind-unique", "", nil)
	publishUnique(s, "a", "1")

	s.queue("plain", nil)
	s.publish("", "plain", message("not delayed", table{"x-delay": hour}))
	for _, exchange := range []string{"kept", "recreated"} {
		s.exchange(exchange, "x-delayed-message", table{"x-delayed-type": "fanout"})
		s.publish(exchange, "", message(exchange, table{"x-delay": hour}))
	}
	check(s.t, s.ch.DeleteExchange(s.ctx, "recreated", false))
	s.exchange("recreated", "x-delayed-message", table{"x-delayed-type": "fanout"})
	s.bind("kept", "released", "", nil)
	s.bind("recreated", "released", "", nil)
}

func publishHashed(s *session) {
	for key := range strings.SplitSeq("abcdefghijkl", "") {
		s.publish("hashed", key, message(key, nil))
	}
}

func publishUnique(s *session, id, value string) {
	m := message(id, table{"x-deduplication-header": value})
	s.publish("", "unique", m)
	s.publish("unique", "", m)
}

// inEachImported runs a check in each imported virtual host that a fixture of the given level has.
func (n *node) inEachImported(t *testing.T, level uint16, run func(*session)) {
	if level < importsLevel {
		return
	}
	for _, vhost := range []string{earlyVhost, lateVhost} {
		s := n.endpoint.connect(t, importedVhost(vhost))
		run(s)
		s.close()
	}
}

// checkImported checks that settings, shovels, hashing and deduplication continue from the stored
// state.
func checkImported(m *fsm.Machine, s *session) {
	v, _ := m.Vhost(s.vhost)
	want := fsm.VhostSettings{Description: "größe", Tags: []string{"a", "b"}, DefaultQueueType: "quorum",
		DelayByExchange: true, Protected: true, Tracing: true}
	if got := m.VhostSettings(v.Number); !got.Equal(want) {
		s.t.Errorf("%s has the settings %+v, want %+v", s.vhost, got, want)
	}
	if value, _ := m.Parameter(0, "", s.vhost); !strings.Contains(value, "9007199254740993") {
		s.t.Errorf("the global parameter %s is %q", s.vhost, value)
	}
	if slices.ContainsFunc(m.Parameters(), func(p fsm.ParameterInfo) bool { return p.Name == "deleted" }) {
		s.t.Error("a deleted parameter exists")
	}

	s.publish("", "in", message("b", nil))
	s.awaitIDs("out", "a b")

	first, second := s.ids("hashed-1"), s.ids("hashed-2")
	publishHashed(s)
	s.expectIDs("hashed-1", first+" "+first)
	s.expectIDs("hashed-2", second+" "+second)

	publishUnique(s, "duplicate", "1")
	publishUnique(s, "b", "2")
	s.expectIDs("unique", "a b")
	s.expectIDs("behind-unique", "a b")

	s.expectIDs("plain", "not delayed")
	s.expectIDs("released", "")
}

// checkImportedDelays checks the state after the one-hour delays are due.
func checkImportedDelays(s *session) { s.awaitIDs("released", "kept") }
