package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
)

// startWithDeliveries returns a channel whose consumer has n unacknowledged messages of the queue
// "q".
func startWithDeliveries(t *testing.T, n int) (*testNode, *testClient, *Channel) {
	a := startNode(t, Config{})
	w := a.connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	for i := range n {
		w.publish("q", fmt.Sprint(i+1))
		w.next("t", fmt.Sprint(i+1))
	}
	return a, w, ch
}

// messagesLeft waits until the session's commands are applied and returns the number of messages in
// "q".
func (w *testClient) messagesLeft() uint64 {
	w.t.Helper()
	check(w.t, w.session.Settled(testContext(w.t)))
	info, err := w.session.queue("q")
	check(w.t, err)
	return info.Messages
}

// Settling an unknown tag fails and settles nothing, not even earlier tags when the multiple flag
// is set.
func TestUnknownTagSettlesNothing(t *testing.T) {
	_, w, ch := startWithDeliveries(t, 5)
	unknown := func(tag uint64, multiple bool) {
		t.Helper()
		wantError(t, ch.SettleTag(fsm.Acknowledge, tag, multiple), fsm.PreconditionFailed,
			fmt.Sprintf("PRECONDITION_FAILED - unknown delivery tag %d", tag))
	}
	unknown(0, false)
	unknown(6, false)
	unknown(6, true)
	check(t, ch.SettleTag(fsm.Acknowledge, 3, false))
	unknown(3, false)
	unknown(3, true)
	if n := w.messagesLeft(); n != 4 {
		t.Fatalf("got %d messages, want 4", n)
	}
	check(t, ch.SettleTag(fsm.Reject, 4, true))
	if n := w.messagesLeft(); n != 1 {
		t.Fatalf("got %d messages, want 1", n)
	}
	check(t, ch.SettleTag(fsm.Acknowledge, 0, true))
	check(t, ch.SettleTag(fsm.Acknowledge, 0, true)) // allowed without outstanding deliveries
	if n := w.messagesLeft(); n != 0 {
		t.Fatalf("got %d messages, want 0", n)
	}
}

// Requeued messages keep their position and are marked as redelivered.
func TestRequeuePreservesOrder(t *testing.T) {
	a, w, ch := startWithDeliveries(t, 3)
	w.publish("q", "4")
	w.next("t", "4")
	check(t, ch.Cancel(testContext(t), "t"))
	for _, tag := range []uint64{2, 1, 3} {
		check(t, ch.SettleTag(fsm.Return, tag, false))
	}
	check(t, w.session.Settled(testContext(t)))
	other := a.connect()
	other.consume(other.channel(1), Consumer{Queue: "q", Tag: "o"})
	for _, body := range []string{"1", "2", "3"} {
		if d := other.next("o", body); !d.Redelivered || d.Message.DeliveryCount != 1 {
			t.Fatalf("unexpected delivery: %+v", d)
		}
	}
	if w.messagesLeft() != 4 {
		t.Fatal("a requeued message was lost")
	}
}

func TestRecover(t *testing.T) {
	_, w, ch := startWithDeliveries(t, 3)
	check(t, ch.SettleTag(fsm.Acknowledge, 2, false))
	check(t, ch.Recover(testContext(t)))
	for i, body := range []string{"1", "3"} {
		if d := w.next("t", body); !d.Redelivered || d.Tag != uint64(4+i) {
			t.Fatalf("unexpected delivery: %+v", d)
		}
	}
	wantError(t, ch.SettleTag(fsm.Acknowledge, 1, false), fsm.PreconditionFailed, "unknown delivery tag 1")
	check(t, ch.SettleTag(fsm.Acknowledge, 5, true))
	check(t, ch.Recover(testContext(t)))
	if w.messagesLeft() != 0 {
		t.Fatal("the queue is not empty")
	}
}

// Acknowledgements that arrive while the log is busy are merged into few commands.
func TestAcknowledgementsAreMerged(t *testing.T) {
	const n = 2000
	a, w, ch := startWithDeliveries(t, n)
	check(t, w.session.Settled(testContext(t)))
	before := a.broker.Stats().Commands
	a.gate.Lock()
	for tag := range uint64(n) {
		check(t, ch.SettleTag(fsm.Acknowledge, tag+1, false))
	}
	a.gate.Unlock()
	if left := w.messagesLeft(); left != 0 {
		t.Fatalf("got %d messages, want 0", left)
	}
	if commands := a.broker.Stats().Commands - before; commands > 100 {
		t.Errorf("%d acknowledgements cost %d commands", n, commands)
	}
}

// Once a close or cancel is confirmed, the client's auto-ack deliveries cannot be redelivered.
func TestSettledCoversAutoAcks(t *testing.T) {
	for name, end := range map[string]func(*testClient, *Channel){
		"connection": func(w *testClient, _ *Channel) { w.session.Close() },
		"channel":    func(_ *testClient, ch *Channel) { ch.Close() },
		"consumer":   func(w *testClient, ch *Channel) { check(w.t, ch.Cancel(testContext(w.t), "t")) },
	} {
		t.Run(name, func(t *testing.T) {
			a := startNode(t, Config{})
			w, c := a.connect(), a.connect()
			w.declare(Queue{Name: "q", Durable: true})
			ch := c.channel(1)
			c.consume(ch, Consumer{Queue: "q", Tag: "t", AutoAck: true})
			w.publish("q", "1")
			c.next("t", "1")
			end(c, ch)
			check(t, c.session.Settled(testContext(t)))
			info, err := w.session.queue("q")
			check(t, err)
			if info.Messages != 0 {
				t.Errorf("got %d messages, want 0", info.Messages)
			}
		})
	}
}

// haltingClient suspends commits at its first delivery.
type haltingClient struct {
	*testClient
	halt func()
}

func (h *haltingClient) Deliver(d Delivery) {
	h.halt()
	h.testClient.Deliver(d)
}

// Settled fails if the leadership ended before the auto-acks were committed.
func TestSettledFailsWhenAutoAcksAreLost(t *testing.T) {
	for _, first := range []string{"client", "leadership"} {
		t.Run("the "+first+" ends first", func(t *testing.T) {
			a := startNode(t, Config{})
			w := a.connect()
			w.declare(Queue{Name: "q", Durable: true})
			w.session.receiver = &haltingClient{w, a.gate.Lock}
			defer a.gate.Unlock()
			w.consume(w.channel(1), Consumer{Queue: "q", AutoAck: true})
			info, err := w.session.queue("q")
			check(t, err)
			check(t, w.session.Publish(testContext(t), []Publication{{RoutingKey: "q"}},
				CompleterFunc(func(fsm.Result) {})))
			w.next("", "")
			l := w.session.leadership
			l.dispatcher(info.Number).Counts() // waits for the dispatcher to finish the delivery
			if first == "client" {
				w.session.Close()
			}
			l.close()
			w.session.Close()
			wantError(t, w.session.Settled(testContext(t)), LeadershipLost, "LEADERSHIP_LOST")
		})
	}
}

// A client must not be told that an acknowledgement took effect after the leadership ended.
func TestSettledFailsAfterLeadershipEnds(t *testing.T) {
	a, w, ch := startWithDeliveries(t, 1)
	a.broker.current.Load().close()
	check(t, ch.SettleTag(fsm.Acknowledge, 1, false))
	wantError(t, w.session.Settled(testContext(t)), LeadershipLost, "LEADERSHIP_LOST")
}

// BenchmarkSettleTag measures an acknowledgement until it is in the submission queue.
func BenchmarkSettleTag(b *testing.B) {
	newQueue := func() *proposer.Queue { return proposer.New(proposer.Options{}).NewQueue() }
	ch := &Channel{session: &Session{stats: new(counters), submissions: newQueue()}}
	ch.window = dispatch.NewWindow(&ch.mu)
	disp := dispatch.New(&dispatch.Env{}, fsm.QueueInfo{Number: 1})
	b.ReportAllocs()
	for tag := uint64(1); b.Loop(); tag++ {
		ch.unacked.Add(unacked.Delivery{Tag: tag, Dispatcher: disp, Sequence: tag})
		if err := ch.SettleTag(fsm.Acknowledge, tag, false); err != nil {
			b.Fatal(err)
		}
		if tag%1000 == 0 { // drop the merged command, as proposing a log entry would
			ch.session.submissions = newQueue()
		}
	}
}

// Clients batch acknowledgements, so one duplicate must not fail the others.
func TestUnknownRangeDoesNotFailOthers(t *testing.T) {
	ch := &Channel{lastTag: 5}
	for tag := uint64(2); tag <= 5; tag++ {
		ch.unacked.Add(unacked.Delivery{Tag: tag, Dispatcher: &dispatch.Dispatcher{}})
	}
	var taken unacked.Set
	unknown, err := ch.takeRanges([]Range{{1, 1}, {3, 3}, {5, 5}}, &taken)
	if err == nil || taken.Len() != 2 || ch.unacked.Len() != 2 || !slices.Equal(unknown, []Range{{1, 1}}) {
		t.Errorf("%d taken, %d left, %v unknown, error %v", taken.Len(), ch.unacked.Len(), unknown, err)
	}
	if unknown, err = ch.takeRanges([]Range{{1, 5}, {7, 7}}, &taken); err == nil ||
		!slices.Equal(unknown, []Range{{1, 1}, {3, 3}, {5, 5}, {7, 7}}) {
		t.Errorf("%v unknown, error %v", unknown, err)
	}
}

// BenchmarkAckSparseRanges acknowledges 65,536 overlapping ranges among 655,360 tags. Scanning the
// outstanding deliveries for each range would be quadratic.
func BenchmarkAckSparseRanges(b *testing.B) {
	disp := &dispatch.Dispatcher{}
	const ranges = 65_536
	for b.Loop() {
		b.StopTimer()
		ch := &Channel{}
		for i := range uint64(ranges * 10) {
			if i%10 == 5 || i%2 == 0 {
				ch.unacked.Add(unacked.Delivery{Tag: i + 1, Dispatcher: disp, Sequence: i})
			}
		}
		ch.lastTag = ranges * 10
		frame := make([]Range, ranges)
		for i := range frame { // each range overlaps the previous one
			frame[i] = Range{From: uint64(i) + 1, To: uint64(i+1) * 10}
		}
		b.StartTimer()
		if _, err := ch.takeRanges(frame, &unacked.Set{}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/ranges, "ns/range")
}
