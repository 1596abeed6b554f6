package native_test

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/client"
)

// A client that was told that its queue was deleted must not redeclare it after a leader change.
// The queue would collect messages through its bindings and have no consumer.
func TestClientDoesNotRedeclareDeletedQueue(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	ok(t, ch.Bind(testContext(t), "amq.fanout", "q", "", nil))
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	_, operator := dial(t, node)
	must[uint64](t)(operator.DeleteQueue(testContext(t), "q", false, false))
	for range s.Deliveries() {
	}
	if !errors.Is(s.Err(), client.ErrCancelled) {
		t.Fatal(s.Err())
	}
	node.lead(true)
	if c := must[client.Confirmation](t)(ch.Publish(testContext(t), "amq.fanout", "", client.Message{})); c.Routed != 0 {
		t.Fatal("the deleted queue was redeclared")
	}
}
