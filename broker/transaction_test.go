package broker

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func (w *testClient) commit(ch *Channel, operations ...Operation) fsm.Result {
	w.t.Helper()
	r, err := ch.Commit(testContext(w.t), operations)
	check(w.t, err)
	return r
}

func take(t *testing.T, ch *Channel, tag uint64, multiple bool) *Held {
	t.Helper()
	h, err := ch.Take(tag, multiple)
	check(t, err)
	return h
}

// Take removes a tag immediately, and a rollback makes it outstanding again.
func TestTakeAndPutBack(t *testing.T) {
	_, w, ch := startWithDeliveries(t, 4)
	h := take(t, ch, 2, true)
	_, err := ch.Take(2, false)
	wantError(t, err, fsm.PreconditionFailed, "unknown delivery tag 2")
	wantError(t, ch.SettleTag(fsm.Acknowledge, 1, false), fsm.PreconditionFailed, "unknown delivery tag 1")
	three := take(t, ch, 3, false)
	ch.PutBack(three, h, h, nil)
	if w.messagesLeft() != 4 {
		t.Fatal("a rollback settled a message")
	}
	check(t, ch.SettleTag(fsm.Acknowledge, 2, true))
	again := take(t, ch, 0, true)
	r := w.commit(ch, Operation{Settle: true, Kind: fsm.Acknowledge, Held: again},
		Operation{Publication: Publication{RoutingKey: "q", Body: []byte("new")}})
	if len(r.Parts) != 2 || r.Parts[1].Routed != 1 {
		t.Fatalf("unexpected result: %+v", r)
	}
	w.next("t", "new")
	if n := w.messagesLeft(); n != 1 {
		t.Fatalf("got %d messages, want 1", n)
	}
	_, err = ch.Commit(testContext(t), []Operation{{Settle: true, Kind: fsm.Acknowledge, Held: again}})
	wantError(t, err, fsm.PreconditionFailed, "have been requeued")
}

// A refused publish fails the whole transaction, and its acknowledged deliveries are outstanding
// again.
func TestRefusedPublishCommitsNothing(t *testing.T) {
	_, w, ch := startWithDeliveries(t, 2)
	h := take(t, ch, 0, true)
	_, err := ch.Commit(testContext(t), []Operation{{Settle: true, Kind: fsm.Acknowledge, Held: h},
		{Publication: Publication{RoutingKey: "q", Body: []byte("new")}},
		{Publication: Publication{Exchange: "missing"}}})
	wantError(t, err, fsm.NotFound, "no exchange 'missing'")
	if n := w.messagesLeft(); n != 2 {
		t.Fatalf("got %d messages, want 2", n)
	}
	check(t, ch.SettleTag(fsm.Acknowledge, 1, false))
	check(t, ch.SettleTag(fsm.Acknowledge, 2, false))
}

func TestCloseRequeuesHeldDeliveries(t *testing.T) {
	a, w, ch := startWithDeliveries(t, 3)
	h := take(t, ch, 2, true)
	ch.Close()
	check(t, w.session.Settled(testContext(t)))
	ch.PutBack(h)
	_, err := ch.Commit(testContext(t), []Operation{{Settle: true, Kind: fsm.Acknowledge, Held: h}})
	wantError(t, err, fsm.PreconditionFailed, "have been requeued")
	other := a.connect()
	other.consume(other.channel(1), Consumer{Queue: "q", Tag: "o"})
	for _, body := range []string{"1", "2", "3"} {
		other.next("o", body)
	}
}

// An acknowledgement in a transaction frees its credit only at the commit.
func TestTransactionKeepsCredit(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	ch.Qos(1, false)
	ch.Qos(1, true)
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	w.publish("q", "1", "2", "3")
	h := take(t, ch, w.next("t", "1").Tag, false)
	w.awaitNoCredit("q")
	w.wantNoDelivery()
	w.commit(ch, Operation{Settle: true, Kind: fsm.Acknowledge, Held: h})
	h = take(t, ch, w.next("t", "2").Tag, false)
	ch.PutBack(h)
	w.awaitNoCredit("q")
	check(t, ch.SettleTag(fsm.Return, 2, false))
	w.next("t", "2") // the requeue is applied before the credit is released, so "2" precedes "3"
	w.awaitNoCredit("q")
	w.wantNoDelivery()
}
