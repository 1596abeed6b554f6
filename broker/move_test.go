package broker

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// A move refuses an overlong routing key. A fanout exchange would still route the message, which
// could then not be sent to any AMQP client.
func TestMoveRefusesOverlongRoutingKey(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q"})
	w.declare(Queue{Name: "to"})
	check(t, w.session.Bind(testContext(t), Binding{Kind: fsm.ToQueue, Destination: "to", Source: "amq.fanout"}))
	w.publish("q", "a")
	m := Move{Queue: "q", Target: TargetExchange, To: "amq.fanout", Key: strings.Repeat("k", fsm.MaxNameBytes+1)}
	_, err := w.session.Move(testContext(t), m)
	wantError(t, err, fsm.PreconditionFailed, "a routing key of 256 bytes is longer than 255")
	m.Key = m.Key[1:]
	moved, err := w.session.Move(testContext(t), m)
	check(t, err)
	if moved.Moved != 1 {
		t.Errorf("got %+v", moved)
	}
}
