package definitions_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestOwnExportIsImportedWhateverATenantDeclared(t *testing.T) {
	table := func(fields amqp091.Map) []byte {
		encoded, err := amqp091.AppendMap(nil, fields)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	manyKeys, nested := amqp091.Map{}, any(slices.Repeat([]any{nil}, 60_000))
	for i := range 300 {
		manyKeys[fmt.Sprint(i)] = true
	}
	for range 5 {
		nested = []any{nested}
	}
	colliding, integers := amqp091.Map{"\xff": 1, "\xfe": 2}, amqp091.Map{"v": slices.Repeat([]any{int32(1)}, 20_000)}
	var file bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		time.Sleep(5 * time.Second)
		s := w.session()
		defer s.Close()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		for name, fields := range map[string]amqp091.Map{"q": nil, "colliding": colliding, "many": manyKeys,
			"grows": {"v": strings.Repeat("\xff", 50_000)}, "lossy": {"v": "\xff"}, "nested": {"v": nested},
			strings.Repeat("\xff", 200): nil} {
			_, err := s.DeclareQueue(t.Context(), broker.Queue{Name: name, Durable: true, Arguments: table(fields)})
			check(err)
		}
		check(s.DeclareExchange(t.Context(), broker.Exchange{Name: "x", Kind: "fanout", Durable: true, Arguments: table(colliding)}))
		w.bindings(false, integers)
		check(s.Bind(t.Context(), broker.Binding{Source: "amq.direct", Destination: "q", Key: strings.Repeat("\xff", 200)}))
		check(s.Bind(t.Context(), broker.Binding{Source: "x", Destination: "q"}))
		_, err := s.PutPolicy(t.Context(), fsm.PutPolicy{Name: "p", Pattern: "z", ApplyTo: "all",
			Definition: table(amqp091.Map{"ha-params": slices.Repeat([]any{int32(1)}, 3000)})})
		check(err)
		w.root.Must("PUT", "/api/global-parameters/markup", `{"value":"`+strings.Repeat("<", 5000)+`"}`)
		w.root.Must("PUT", "/api/vhost-limits/%2F/max-queues", `{"value":1}`)
		check(json.Indent(&file, []byte(w.export()), "", "  ")) // as the command line does
	})
	inWorld(t, func(t *testing.T, w *world) {
		report := w.load(file.String())
		expectNotes(t, report.Skipped, `"x -> q"`, `"p"`, `"colliding"`, `"grows"`, `"many"`, `\\xff`, `"x"`,
			`"amq.direct -> q"`, `"amq.headers -> q"`)
		expectNotes(t, report.Warnings, `"lossy"`)
		if got := *report.Counts["queues"]; got.Created != 3 || got.Skipped != 4 {
			t.Errorf("got the queues %+v, want 3 created and 4 skipped", got)
		}
		w.root.Expect("GET", "/api/vhost-limits/%2F", "", 200, `"max-queues":1`)
	})
}

func TestImportWarnsOfWhatHasNoEffect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		expectNotes(t, w.load(`{
			"users": [{"name":"u","tags":"adminstrator,billing"}],
			"vhosts": [{"name":"quorum","default_queue_type":"quorum"}],
			"policies": [{"vhost":"/","name":"p","pattern":"z","definition":{"dead-letter-exchange":"none"}},
				{"vhost":"/","name":"fine","pattern":"z","definition":{"dead-letter-exchange":"later"}}],
			"queues": [{"vhost":"/","name":"a","arguments":{"x-dead-letter-exchnage":"later"}},
				{"vhost":"/","name":"b","arguments":{"x-dead-letter-exchange":"nosuch"}},
				{"vhost":"/","name":"fine","arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"last"}},
				{"vhost":"quorum","name":"c","arguments":{"x-overflow":"reject-publish-dlx"}},
				{"vhost":"/","name":"last"}],
			"exchanges": [{"vhost":"/","name":"first","type":"fanout","arguments":{"alternate-exchange":"later"}},
				{"vhost":"/","name":"later","type":"fanout","arguments":{"alternate-exchange":"missing"}}],
			"bindings": [{"vhost":"/","source":"amq.headers","destination":"a","destination_type":"queue",
				"arguments":{"x_match":"any"}}]}`).Warnings,
			"did you mean administrator", `"none" does not exist`, "write x-dead-letter-exchange",
			`"nosuch" does not exist`, "acts as drop-head", `"missing" does not exist`, "write x-match")
	})
}
