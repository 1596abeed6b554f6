package federation_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Each fault strikes while the downstream is full or slow, and more messages wait on the upstream.
func TestConfirmedMessagesSurviveFaults(t *testing.T) {
	for name, route := range map[string]struct{ exchange, queue string }{"exchange": {"fed", "out"}, "queue": {"", "fed"}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				up, down := w.site("up"), w.site("down")
				down.subscribe("#")
				down.ch.Queue("fed")
				down.api.Must("PUT", "/api/operator-policies/v/full", `{"pattern": "", "definition": {"max-length": 5, "overflow": "reject-publish"}}`)
				down.federate(up, `"queue-type": "quorum"`)
				killLeader := func(s *site) {
					leader := s.Leader()
					w.cut(true)
					leader.Kill()
					w.cut(false)
					s.Leader()
					leader.Restart()
					s.api = s.Client("admin", s.Leader()).As(webtest.Root)
				}
				sent, seen := 0, map[string]bool{}
				send := func() {
					up.publish(route.exchange, "fed", numbers(sent, sent+100)...)
					sent += 100
				}
				receiveAllBut := func(left int, then func()) {
					consumer := down.channel()
					defer consumer.Close()
					consumer.Qos(20, false)
					consumer.Consume(route.queue, "")
					for len(seen) < sent-left {
						d := consumer.Deliver()
						seen[d.Text()] = true
						consumer.Ack(d.Tag, false)
					}
					then()
				}
				for _, fault := range []func(){
					func() { w.cut(false) },
					func() { w.cut(true); send(); advance(5 * time.Second); w.cut(false) },
					func() { killLeader(up) },
					func() { killLeader(down) },
				} {
					send()
					receiveAllBut(60, fault)
				}
				receiveAllBut(0, func() { down.awaitLinks(`"pending":0`) })
			})
		})
	}
}

// A link that waits for its destination does not consume again, because that would count as a delivery.
func TestFullDownstreamKeepsItsQueueAndBindingsCurrent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribe("a")
		down.api.Must("PUT", "/api/policies/v/full", `{"pattern": "out", "definition": {"max-length": 0, "overflow": "reject-publish"}}`)
		down.federate(up, `"expires": 3000`)
		up.publish("fed", "a", "0", "1")
		down.awaitLinks(`"blocked_status":"flow"`)
		w.cut(false)
		down.subscribe("b")
		advance(10 * time.Second)
		up.publish("fed", "b", "2")
		down.awaitLinks("waits for its destination")
		down.api.Must("DELETE", "/api/policies/v/full", "")
		down.expect("0", "0", "1", "2")
	})
}

func TestFullDownstreamDoesNotStallAnotherVhost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down", func(c *server.Config) { c.Memory.InFlight = 1 << 20 })
		large := strings.Repeat("x", 1<<20+1)
		down.subscribe("#")
		down.api.Must("PUT", "/api/policies/v/full", `{"pattern": "out", "definition": {"max-length": 0, "overflow": "reject-publish"}}`)
		down.federate(up)
		up.publish("fed", "", large)
		down.awaitLinks(`"blocked_status":"flow"`)

		up, down = up.withVhost("other"), down.withVhost("other")
		down.subscribe("#")
		down.federate(up)
		down.ch.Consume("out", "")
		for _, body := range []string{"a" + large, "small", "b" + large} {
			up.ch.PutWith("fed", "", body, amqp091.Properties{Type: "t"})
		}
		for _, d := range down.ch.ExpectBodies("a"+large, "small", "b"+large) {
			if !d.Properties.Has(amqp091.PropertyType) {
				t.Errorf("got the properties %q", d.Properties)
			}
		}
	})
}
