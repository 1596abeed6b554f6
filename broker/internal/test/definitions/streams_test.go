package definitions_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/server"
)

const streamsFile = `{"vhosts": [{"name": "logs", "default_queue_type": "stream"}],
"policies": [{"vhost": "/", "name": "keep", "pattern": "", "apply-to": "streams", "definition": {"max-age": "1h"}}],
"queues": [{"vhost": "/", "name": "by-argument", "arguments": {"x-queue-type": "stream", "x-max-length-bytes": 5000}},
  {"vhost": "/", "name": "by-type", "type": "stream"},
  {"vhost": "logs", "name": "by-default"}, {"vhost": "logs", "name": "plain", "type": "classic"}],
"bindings": [{"vhost": "/", "source": "amq.topic", "destination": "by-type", "destination_type": "queue"}]}`

func atLevel(level uint16) func(*server.Config) {
	return func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level }
}

func TestStreamsAreImportedAndExported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Expect("POST", "/api/definitions", streamsFile, 204, "")
		w.root.Expect("GET", "/api/queues?columns=type", "", 200,
			`[{"type":"stream"},{"type":"stream"},{"type":"stream"},{"type":"classic"}]`)
		w.root.Expect("GET", "/api/queues/%2F/by-argument", "", 200, `"max_age_ms":3600000,"max_bytes":5000`)
		w.root.Must("PUT", "/api/queues/%2F/by-type/cursors/billing", `{"offset":"first"}`)
		exported := w.export()
		if strings.Count(exported, `"type":"stream"`) != 3 || strings.Contains(exported, "billing") ||
			!strings.Contains(exported, `{"x-queue-type":"classic"},"warren_untyped":true`) {
			t.Errorf("wrong export: %s", exported)
		}
		w.withoutCommands(func() {
			w.root.Expect("POST", "/api/definitions", streamsFile, 204, "")
			w.root.Expect("POST", "/api/definitions", exported, 204, "")
		})
		other := start(t, loading(directory(t, "export.json", exported)))
		_, afterUsers, _ := strings.Cut(exported, `"vhosts"`) // each cluster salts its own hash
		other.root.Expect("GET", "/api/definitions", "", 200, `"vhosts"`+afterUsers)
	})
}

func TestStreamNeverBecomesAnotherType(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.load(`{"queues":[{"vhost":"/","name":"q"},{"vhost":"/","name":"s","type":"stream"}]}`)
		w.root.Must("PUT", "/api/vhosts/%2F", `{"default_queue_type":"stream"}`)
		w.withoutCommands(func() {
			report := w.load(`{"queues":[{"vhost":"/","name":"q","type":"stream"},{"vhost":"/","name":"s","type":"classic"}]}`)
			expectNotes(t, report.Skipped, "inequivalent arg 'x-queue-type'", "inequivalent arg 'x-queue-type'")
			r := w.root.Expect("POST", "/api/definitions", `{"queues":[{"vhost":"/","name":"a","type":"stream","durable":false},
				{"vhost":"/","name":"b","type":"stream","arguments":{"x-max-age":"7d"}}]}`, 400, "nothing was imported")
			expectNotes(t, decode[definitions.Invalid](t, r.Body).Problems, "non-durable", "invalid_max_age")
		})
	})
}

func TestStreamsAreSkippedBelowTheirFeatureLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const needs = "streams need feature level 7, but the cluster is at level 6"
		report := w.load(streamsFile)
		expectNotes(t, report.Skipped, needs, needs, needs, `queue "by-type" was skipped`)
		expectNotes(t, report.Warnings, "the default queue type stream is ignored: "+needs)
	}, atLevel(6))
}

func TestInvalidMaxAgeOfAnEarlierLevelStopsNoImport(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old := start(t, atLevel(6))
		old.Await("feature level 6", func() bool { return old.leader.Machine().FeatureLevel() == 6 })
		old.root.Must("PUT", "/api/policies/%2F/both", `{"pattern":"","definition":{"max-age":"7d","max-length":3}}`)
		old.root.Must("PUT", "/api/policies/%2F/only", `{"pattern":"","definition":{"max-age":7}}`)
		exported := old.export()
		old.withoutCommands(func() {
			report := old.load(exported)
			expectNotes(t, report.Warnings, `max-age has no effect: "7d" is not`, `max-age has no effect: "7" is not`)
			expectNotes(t, report.Skipped)
		})

		w := start(t, loading(directory(t, "export.json", exported)))
		w.root.Expect("GET", "/api/policies?columns=name,definition", "", 200, `[{"definition":{"max-length":3},"name":"both"}]`)
		expectNotes(t, w.load(exported).Skipped, "its only key, max-age, is invalid")
	})
}
