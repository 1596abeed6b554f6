package management_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestTraceShowsPrivateContentsOnlyToAdministrators(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.root.PutUser("monitor", "monitoring")
		w.root.Permit("%2F", "monitor", "", "", ".*")
		w.ch.Declare(&amqp091.QueueDeclare{Queue: "own", Exclusive: true})
		w.ch.Bind("own", "amq.topic", "own", nil)
		w.ch.Bind("own", "amq.fanout", "", nil)
		marked := amqp091.Properties{Headers: amqp091.Map{"pin": 7}}
		w.ch.PutWith("", "own", "earlier", marked)
		w.ch.Declare(&amqp091.QueueDeclare{Queue: "own", Exclusive: true}) // follows the publish
		monitor, root, guess := w.follow("monitor", "body=99"), w.follow(webtest.Root, "body=99"), w.follow("monitor", "header=pin=7")
		w.ch.Drain("own")
		w.ch.PutWith("", broker.ReplyQueue+".a.b", "reply", marked)
		w.ch.PutWith("", "own", "direct", marked)
		w.ch.PutWith("amq.topic", "own", "routed", marked)
		w.ch.PutWith("", "own", "delayed", amqp091.Properties{Headers: amqp091.Map{"x-delay": 100}})
		w.ch.PutWith("amq.fanout", "", "shared", amqp091.Properties{})
		for trace, want := range map[*liveTrace]string{monitor: "shared", root: "earlier reply direct routed delayed shared"} {
			var bodies []string
			for _, r := range trace.records() {
				var content struct{ Payload string }
				if json.Unmarshal(r.Content, &content) == nil {
					bodies = append(bodies, content.Payload)
				}
			}
			if got := strings.Join(bodies, " "); got != want {
				w.t.Errorf("got the bodies %q, want %q", got, want)
			}
		}
		for _, r := range guess.records() {
			if r.Event != "gap" {
				w.t.Errorf("a filter on a private header matched a message that was %s", r.Event)
			}
		}
	})
}

func TestTraceKeepsPrivateCorrelationIDs(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.root.PutUser("monitor", "monitoring")
		w.root.Permit("%2F", "monitor", "", "", ".*")
		w.ch.Declare(&amqp091.QueueDeclare{Queue: "own", Exclusive: true})
		monitor, guess := w.follow("monitor", ""), w.follow("monitor", "correlation_id=pin")
		root := w.follow(webtest.Root, "correlation_id=pin")
		w.ch.PutWith("", "own", "", amqp091.Properties{CorrelationID: "pin"})
		w.ch.Drain("own")
		steps := []string{"published", "stored own", "delivered own", "acknowledged own"}
		for trace, want := range map[*liveTrace]string{monitor: "", root: "pin"} {
			for _, r := range trace.expect(steps...) {
				if r.CorrelationID != want {
					w.t.Errorf("%s has the correlation ID %q, want %q", r.Event, r.CorrelationID, want)
				}
			}
		}
		guess.expect()
	})
}
