package broker

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
)

// A move is not counted as a publish, so its copies must not be counted as routed.
func TestCensusDoesNotCountMovesAsRouted(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q"})
	w.declare(Queue{Name: "to"})
	w.publish("q", "a", "b")
	moved, err := w.session.Move(testContext(t), Move{Queue: "q", To: "to"})
	check(t, err)
	_, err = w.channel(1).Commit(testContext(t), []Operation{{Publication: Publication{RoutingKey: "q"}}})
	check(t, err)
	c := a.broker.Census()
	if routed := c.Routed[protocols.AMQP091] + c.Routed[protocols.Native]; moved.Moved != 2 || routed != 3 {
		t.Errorf("moved %d messages and counted %d as routed, want 2 and 3", moved.Moved, routed)
	}
}
