package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// While a queue reads from a slow disk, publishers to other queues still get their confirms.
func TestSlowReadDoesNotDelayConfirms(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	for _, name := range []string{"slow", "other"} {
		w.declare(Queue{Name: name, Durable: true})
	}
	w.publish("slow", "1", "2")
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "slow"})
	first, second := w.next("", "1"), w.next("", "2")
	info, _ := a.machine.Queue(1, "slow")
	disp := a.broker.current.Load().existingDispatcher(info.Number)
	disp.Probe().Lock() // simulates a disk read
	check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false))
	check(t, ch.SettleTag(fsm.Acknowledge, second.Tag, false))
	w.publish("other", "3")
	if disp.Probe().State().Unacked != 2 {
		t.Errorf("got %d unacknowledged messages during the read, want 2", disp.Probe().State().Unacked)
	}
	disp.Probe().Unlock()
	if held, _ := disp.Counts(); held != 0 {
		t.Errorf("got %d unacknowledged messages after the read, want 0", held)
	}
}

// A purge, delete or policy change needs the dispatcher's lock, but must not wait for it on the
// proposer's goroutine.
func TestSlowReadDoesNotBlockProposer(t *testing.T) {
	for name, do := range map[string]func(w *testClient) error{
		"purge": func(w *testClient) error { _, err := w.session.Purge(t.Context(), "slow"); return err },
		"delete": func(w *testClient) error {
			_, err := w.session.DeleteQueue(t.Context(), "slow", false, false)
			return err
		},
		"policy": func(w *testClient) error {
			_, err := w.session.PutPolicy(t.Context(),
				fsm.PutPolicy{Name: "short", Pattern: "slow", ApplyTo: "queues",
					Definition: []byte("\x0amax-lengthI\x00\x00\x01\x2c")})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := startNode(t, Config{})
			w, other := a.connect(), a.connect()
			for _, name := range []string{"slow", "other"} {
				w.declare(Queue{Name: name, Durable: true})
			}
			w.publish("slow", "1")
			w.consume(w.channel(1), Consumer{Queue: "slow"})
			w.next("", "1")
			info, _ := a.machine.Queue(1, "slow")
			disp := a.broker.current.Load().existingDispatcher(info.Number)
			disp.Probe().Lock() // simulates a disk read
			done := make(chan error, 1)
			go func() { done <- do(w) }()
			for range 200 {
				other.publish("other", "2")
			}
			disp.Probe().Unlock()
			check(t, <-done)
		})
	}
}

// A requeued message precedes the next one even if the requeue is applied during a delivery batch.
func TestRequeueDuringBatchPreservesOrder(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	for _, name := range []string{"q", "other"} {
		w.declare(Queue{Name: name, Durable: true})
	}
	w.publish("q", "1", "2")
	ch := w.channel(1)
	ch.Qos(1, false)
	w.consume(ch, Consumer{Queue: "q"})
	first := w.next("", "1")
	info, _ := a.machine.Queue(1, "q")
	disp := a.broker.current.Load().existingDispatcher(info.Number)
	a.gate.Lock()
	check(t, ch.SettleTag(fsm.Return, first.Tag, false))
	disp.Probe().Lock() // start a delivery batch before the requeue is applied
	a.gate.Unlock()
	w.publish("other", "3") // once this is confirmed, the requeue has been applied
	disp.Probe().DeliverAndUnlock()
	w.next("", "1")
}

// A waiting consumer gets a message with a TTL of zero even if another consumer joins or a get
// arrives at that moment.
func TestZeroTTLSurvivesJoin(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-message-ttl": int64(0)})
	check(t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	w.consume(w.channel(1), Consumer{Queue: "q"})
	info, _ := a.machine.Queue(1, "q")
	disp := a.broker.current.Load().existingDispatcher(info.Number)
	disp.Probe().Lock()
	w.publish("q", "m")
	disp.Probe().ExpireZeroTTL()
	disp.Probe().Unlock()
	w.next("", "m")
}
