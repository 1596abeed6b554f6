package definitions_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/fsm"
)

func TestExportWithLoweredLimitsIsImported(t *testing.T) {
	var file string
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.AwaitFeatureLevel()
		for _, name := range []string{"a", "b"} {
			w.root.Must("PUT", "/api/queues/%2F/"+name, `{"durable":true}`)
			w.root.Must("PUT", "/api/exchanges/%2F/"+name, `{"type":"direct"}`)
			w.root.Must("POST", "/api/bindings/%2F/e/a/q/"+name, `{}`)
			w.root.Must("PUT", "/api/policies/%2F/"+name, `{"pattern":"z","definition":{"max-length":1}}`)
			w.root.Must("PUT", "/api/parameters/shovel/%2F/"+name,
				`{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-exchange":"amq.direct"}}`)
		}
		for _, name := range fsm.VhostLimitNames(fsm.MaxFeatureLevel()) {
			w.root.Must("PUT", "/api/vhost-limits/%2F/"+name, `{"value":1}`)
		}
		file = w.root.Must("GET", "/api/definitions/%2F", "").Body
	})
	if want := `{"max-connections":1,"max-queues":1}`; !strings.Contains(file, want) {
		t.Errorf("got %s, want only RabbitMQ's limits in its parameter", file)
	}
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("POST", "/api/definitions/%2F", file)
		w.root.Expect("GET", "/api/definitions/%2F", "", 200, file)
	})
}
