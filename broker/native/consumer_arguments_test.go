package native_test

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/client"
)

func TestConsumerPriorityAndTimeoutArgumentsApply(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	consume := func(queue string, arguments map[string]any) *client.Consumer {
		declare(t, ch, client.Queue{Name: queue, Durable: true})
		return must[*client.Consumer](t)(ch.Consume(testContext(t), queue, client.ConsumeOptions{Arguments: arguments}))
	}
	consume("q", map[string]any{"x-priority": -1})
	first := consume("q", map[string]any{"x-priority": 5})
	consume("q", nil)
	publish(t, ch, "q", "a", "b", "c")
	for _, want := range []string{"a", "b", "c"} {
		if d := next(t, first); string(d.Body) != want {
			t.Fatalf("got %q, want %q", d.Body, want)
		}
	}
	late := consume("late", map[string]any{"x-consumer-timeout": 1})
	publish(t, ch, "late", "a")
	for range late.Deliveries() { // never ack, so that the timeout cancels the consumer
	}
	if !errors.Is(late.Err(), client.ErrCancelled) {
		t.Fatal(late.Err())
	}
	if _, err := ch.Consume(testContext(t), "q", client.ConsumeOptions{Arguments: map[string]any{"x-priority": "high"}}); !errors.Is(err, client.ErrPreconditionFailed) {
		t.Fatal(err)
	}
}
