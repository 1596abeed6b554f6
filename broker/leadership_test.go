package broker

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
)

// restartLeadership fails the leadership, as happens when Raft refuses an entry during an
// unsuccessful leadership transfer, and waits until the node serves again in the same term.
func (a *testNode) restartLeadership() {
	a.t.Helper()
	former := a.broker.current.Load()
	former.fail(errors.New("simulated refusal of an entry"))
	for {
		changed := a.broker.Changed()
		if l := a.broker.serving(); l != nil && l != former {
			return
		}
		select {
		case <-changed:
		case <-testContext(a.t).Done():
			a.t.Fatal("timed out waiting for the node to serve again")
		}
	}
}

// A leadership that restarts in the same term deletes the exclusive queues of its former sessions,
// which had no chance to clean up themselves.
func TestRestartDeletesExclusiveQueues(t *testing.T) {
	a := startNode(t, Config{})
	former, other := a.connect(), a.connect()
	former.declare(Queue{Name: "mine", Exclusive: true})
	former.declare(Queue{Name: "mine-durable", Exclusive: true, Durable: true})
	other.declare(Queue{Name: "other", Exclusive: true})
	other.declare(Queue{Name: "shared", Durable: true})
	a.restartLeadership()
	former.session.Close()
	w := a.connect()
	if n := a.machine.Totals().Queues; n != 1 {
		t.Errorf("got %d queues, want only the non-exclusive one", n)
	}
	w.declare(Queue{Name: "mine", Exclusive: true})
	if w.session.ID.Number <= other.session.ID.Number {
		t.Errorf("got session %v after %v, want a higher number", w.session.ID, other.session.ID)
	}
}

// Consumers, unacknowledged deliveries and gauges all end with the leadership.
func TestRestartDropsClientState(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	// The queue has a length limit, so its deliveries are claimed in the log.
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte("\x0cx-max-lengthb\x02")})
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "q", Tag: "t", Exclusive: true})
	w.publish("q", "1")
	w.next("t", "1")
	a.restartLeadership()
	w.session.Close()
	if s := a.broker.Stats(); s.Connections+s.Channels+s.Consumers != 0 {
		t.Errorf("got %d connections, %d channels and %d consumers, want none", s.Connections, s.Channels, s.Consumers)
	}
	next := a.connect()
	next.consume(next.channel(1), Consumer{Queue: "q", Tag: "n", Exclusive: true})
	if d := next.next("n", "1"); !d.Redelivered {
		t.Error("the redelivery is not marked as redelivered")
	}
}

// A request that races with the end of a leadership gets NotLeader, so that the client retries on
// the next leader. NotFound would be wrong.
func TestEndedLeadershipReportsNotLeader(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true})
	_, disp, err := w.session.findQueue(t.Context(), "q")
	check(t, err)
	a.restartLeadership()
	if err := w.session.leadership.joinError(disp,
		disp.Join(t.Context(), &dispatch.Consumer{}, nil)); AsError(err).Code != NotLeader {
		t.Errorf("joining a closed dispatcher: got %v, want NotLeader", err)
	}
	if _, err := w.session.QueueExists(t.Context(), ReplyQueue+".x"); AsError(err).Code != NotLeader {
		t.Errorf("looking up a reply address: got %v, want NotLeader", err)
	}
	w.session.Close()
}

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
		"consume": func(ctx context.Context, q string) error {
			return ch.Consume(ctx, Consumer{Queue: q}, func(string) {})
		},
		"purge": func(ctx context.Context, q string) error { _, err := w.session.Purge(ctx, q); return err },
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
