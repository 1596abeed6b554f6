package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
)

// autoDeleteQueue declares the durable auto-delete queue q, with a consumer and two messages.
func (w *harness) autoDeleteQueue() uint64 {
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, AutoDelete: true}).Queue
	w.do(ConsumerPresence{Queue: q, Present: true})
	w.publish("q", "a", "b")
	return q
}

// sweep deletes the abandoned auto-delete queues two days later, as a leader would.
func (w *harness) sweep() {
	w.now += 2 * hold.Period
	for _, q := range w.AbandonedQueues(w.now, 10) {
		w.do(DeleteUnused{Queue: q, Since: w.now})
	}
}

func (w *harness) exists(queue uint64) bool {
	_, found := w.QueueByNumber(queue)
	return found
}

func TestAutoDeleteQueueWaitsForItsNextConsumer(t *testing.T) {
	for name, commands := range map[string]func(q uint64) []Command{
		"the consumer leaves during a pause": func(q uint64) []Command {
			return []Command{PauseQueue{Queue: q, Paused: true}, ConsumerPresence{Queue: q}, PauseQueue{Queue: q}}
		},
		"the consumer is lost with a leader during a pause": func(q uint64) []Command {
			return []Command{PauseQueue{Queue: q, Paused: true}, LeaderStarted{}, PauseQueue{Queue: q}}
		},
		"all nodes restart": func(uint64) []Command { return []Command{LeaderStarted{Cold: true}} },
		"a consumer leaves during the hold": func(q uint64) []Command {
			return []Command{RecordRecovery{ID: "r"}, LeaderStarted{Cold: true},
				ConsumerPresence{Queue: q, Present: true}, ConsumerPresence{Queue: q}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTarget(t)
			q := w.autoDeleteQueue()
			w.do(commands(q)...)
			w.reload()
			w.sweep()
			w.is("messages", w.Occupancy(q).Messages, uint64(2))
			w.do(ConsumerPresence{Queue: q, Present: true}, ConsumerPresence{Queue: q})
			w.is("exists after its next consumer", w.exists(q), false)

			old := newHarness(t)
			old.do(raiseTo(feature.Guards - 1)...)
			q = old.autoDeleteQueue()
			old.do(commands(q)...)
			old.sweep()
			old.is("exists below the level", old.exists(q), false)
		})
	}
}

func TestPausedQueueIsNotListedAsAbandoned(t *testing.T) {
	w := newTarget(t)
	w.do(PauseQueue{Queue: w.autoDeleteQueue(), Paused: true}, LeaderStarted{})
	w.is("abandoned queues", len(w.AbandonedQueues(w.now, 10)), 0)
}

func TestHeldQueueIsAutoDeletedWhenEmpty(t *testing.T) {
	w := newTarget(t)
	q := w.autoDeleteQueue()
	w.do(RecordRecovery{ID: "r"}, Settle{Queue: q, Kind: Acknowledge, Runs: []Run{{From: 1, To: 2}}}, ConsumerPresence{Queue: q})
	w.is("exists", w.exists(q), false)
}

func TestHeldQueueEvictsOnlyForClients(t *testing.T) {
	message := Publish{Vhost: 1, RoutingKey: "q", Body: []byte("c")}
	deadLetter := func(w *harness, _ uint64) {
		source := w.one(PutQueue{Vhost: 1, Name: "source", Durable: true,
			Arguments: encodeTable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "q")}).Queue
		w.publish("source", "c")
		w.do(Settle{Queue: source, Kind: Reject, Runs: []Run{{From: 1, To: 1}}}, DeadLetter{Queue: source, Sequence: 1, Message: message})
	}
	for _, c := range []struct {
		name, overflow, want string
		then                 func(w *harness, q uint64)
	}{
		{"dead letter", "drop-head", "a b c", deadLetter},
		{"dead letter that would be refused", "reject-publish", "a b c", deadLetter},
		{"link", "drop-head", "a b c", func(w *harness, _ uint64) {
			w.do(PublishOrDefer{Transaction: Transaction{Operations: []Command{&message}}, Messages: 9})
		}},
		{"leader change", "drop-head", "a b c", func(w *harness, q uint64) {
			w.do(Claim{Queue: q, From: 1, More: 1}, message, LeaderStarted{})
		}},
		{"requeue", "drop-head", "a b c", func(w *harness, q uint64) {
			w.do(ConsumerPresence{Queue: q, Present: true}, Claim{Queue: q, From: 1, More: 1}, message,
				Settle{Queue: q, Kind: Unclaim, Runs: []Run{{From: 1, To: 1}}})
		}},
		{"client", "drop-head", "b c", func(w *harness, _ uint64) { w.do(message) }},
		{"dead letter after the hold", "drop-head", "b c", func(w *harness, q uint64) {
			w.now += hold.Period
			deadLetter(w, q)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTarget(t)
			q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true,
				Arguments: encodeTable("x-max-length", int32(2), "x-overflow", c.overflow)}).Queue
			w.publish("q", "a", "b")
			w.do(RecordRecovery{ID: "r"})
			c.then(w, q)
			w.reload()
			w.do(Trim{Queue: q, Limit: 9})
			w.is("messages", w.bodies(q), c.want)
		})
	}
}

func TestRestoredQueueIsNotTrimmed(t *testing.T) {
	source, w := newTarget(t), newTarget(t)
	source.queue("q")
	source.publish("q", "a", "b", "c")
	source.do(PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "queues", Definition: encodeTable("max-length", int32(1))})
	source.is("overfull queues before the backup", len(source.Overfull()), 1)
	w.restoreFrom(source, FinishRestore{})
	_, q := w.restoredQueue("q")
	w.do(Trim{Queue: q, Limit: 9})
	w.is("messages", w.bodies(q), "a b c")
	w.is("overfull queues", len(w.Overfull()), 0)
}
