package broker

import (
	"context"
	"testing"
)

// Only the leader may report that a queue is missing or empty.
func TestRequestsFailAfterLeadershipEnds(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true})
	w.publish("q", "1")
	ch := w.channel(1)
	a.broker.current.Load().close()
	for name, ask := range map[string]func(context.Context, string) error{
		"get": func(ctx context.Context, q string) error {
			_, err := ch.Get(ctx, q, false, func(*Delivery, uint64) {})
			return err
		},
		"consume": func(ctx context.Context, q string) error { return ch.Consume(ctx, Consumer{Queue: q}, func(string) {}) },
		"purge":   func(ctx context.Context, q string) error { _, err := w.session.Purge(ctx, q); return err },
		"delete": func(ctx context.Context, q string) error {
			_, err := w.session.DeleteQueue(ctx, q, false, false)
			return err
		},
		"move": func(ctx context.Context, q string) error {
			_, err := w.session.Move(ctx, Move{Queue: q, Target: TargetNowhere})
			return err
		},
		"look": func(ctx context.Context, q string) error { _, err := w.session.QueueExists(ctx, q); return err },
	} {
		for _, queue := range []string{"q", "none"} {
			if err := ask(testContext(t), queue); err == nil || AsError(err).Code < 600 {
				t.Errorf("%s of queue %s: got %v, want a leadership error", name, queue, err)
			}
		}
	}
}

// A stale message count from a declaration is never reported as exceeding the queue's limit.
func TestReadyCountRespectsLimit(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte("\x0cx-max-lengthb\x02")})
	w.publish("q", "1", "2")
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "q"})
	info, err := w.session.queue("q")
	check(t, err)
	if s := w.session.queueState("q", info.Number, 3); s.Ready > 2 {
		t.Errorf("got %d ready messages, want at most 2", s.Ready)
	}
}
