package definitions_test

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// session returns a session in the vhost "/". The caller must close it.
func (w *world) session() *broker.Session {
	w.t.Helper()
	s, err := w.leader.Broker().Operate(broker.Client{}, "/")
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// bindings applies Bind or Unbind of a session to the queue q, once for each set of arguments.
func (w *world) bindings(unbind bool, arguments ...amqp091.Map) {
	w.t.Helper()
	s := w.session()
	defer s.Close()
	change := s.Bind
	if unbind {
		change = s.Unbind
	}
	for _, fields := range arguments {
		table, err := amqp091.AppendMap(nil, fields)
		if err == nil {
			err = change(w.t.Context(), broker.Binding{Source: "amq.headers", Destination: "q", Arguments: table})
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestImportOfOwnExportAddsNoBinding(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		for _, v := range []any{int8(1), int32(2), float32(0.1), 3.0, 1e30, math.NaN(), []byte("bytes"),
			time.Unix(7, 0), amqp091.Decimal{Scale: 1, Value: 15}, []any{int16(1)}, amqp091.Map{"a": int32(1)}} {
			w.bindings(false, amqp091.Map{"v": v})
		}
		exported := w.export()
		w.withoutCommands(func() { w.root.Expect("POST", "/api/definitions", exported, 204, "") })
		w.bindings(false, amqp091.Map{"v": "\xff"})
		exported = w.export()
		w.withoutCommands(func() { w.root.Expect("POST", "/api/definitions", exported, 200, "not UTF-8") })
	})
}

func TestClientsRecognizeImportedBindings(t *testing.T) {
	arguments := []amqp091.Map{{"b": int32(1), "a": int8(-2), "x-match": "any"}, {"f": float32(0.1)}, {"whole": 3.0}}
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		w.bindings(false, arguments...)
		exported := w.export()
		w.root.Must("DELETE", "/api/queues/%2F/q", "")
		w.load(exported)
		w.bindings(false, arguments...)
		if again := w.export(); strings.Count(again, "amq.headers") != len(arguments) {
			t.Errorf("binding again added a binding: %s", again)
		}
		w.bindings(true, arguments...)
		if left := w.export(); strings.Contains(left, "amq.headers") {
			t.Errorf("unbinding left a binding: %s", left)
		}
	})
}

// A copy of a vhost must not consume the messages of the original.
func TestImportOfOneVhostSkipsShovelThatDrainsAnother(t *testing.T) {
	const file = `{"parameters":[{"component":"shovel","name":"s","value":{"src-uri":"amqp:///%s","src-queue":"a",
		"dest-uri":"amqp:///%s","dest-queue":"b"}}]}`
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/vhosts/staging", "")
		for _, c := range []struct{ source, destination, want string }{
			{"shop", "staging", `would consume from vhost \"shop\"`},
			{"shop", "shop", `"created":0,"updated":0,"unchanged":0,"skipped":1`},
			{"staging", "shop", `publishes to vhost \"shop\"`},
			{"staging", "staging", `"skipped":[],"warnings":[]`},
		} {
			w.root.Expect("POST", "/api/definitions/staging?dry_run=true",
				fmt.Sprintf(file, c.source, c.destination), 200, c.want)
		}
	})
}
