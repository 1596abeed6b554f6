package fsm

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestRule1StaleBatchHasNoEffectAndMovesNoClock(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "a")
	var b Batch
	b.Begin(1, 9, 1<<40, 0)
	b.Append(Settle{Queue: q, Runs: []Run{{From: 1, To: 1}}})
	b.Append(&Publish{Vhost: 1, RoutingKey: "q"})
	w.index++
	r, err := w.Apply(w.index, 2, b.Finish())
	if err != nil || len(r) != 2 || r[0].Code != StaleTerm || r[1].Code != StaleTerm {
		t.Fatalf("%+v, %v", r, err)
	}
	w.is("queue", w.bodies(q), "a")
	w.is("clock", w.Clock(), int64(1000))
	index, term := w.Applied()
	w.is("applied", []uint64{index, term}, []uint64{w.index, 2})
	// The notification has batch number 0, because no proposal waits for a batch from an earlier
	// term.
	w.is("notification", []any{w.observed.Number, len(w.observed.Results), len(w.observed.Grown)}, []any{uint64(0), 2, 0})
	if _, ok := w.HashAt(w.index); !ok {
		t.Error("the entry has no hash")
	}
}

func TestRule2NumbersAreNeverReused(t *testing.T) {
	w := newHarness(t)
	old := w.queue("q")
	w.publish("q", "a", "b")
	w.do(DeleteQueue{Vhost: 1, Name: "q"})
	w.is("deleted", w.observed.Deleted, []uint64{old})
	q := w.queue("q")
	if q == old {
		t.Fatal("the queue number was reused")
	}
	w.publish("q", "c")
	for _, c := range []Command{Settle{Queue: old, Runs: []Run{{From: 1, To: 9}}}, Settle{Queue: old, Kind: Return, Runs: []Run{{From: 1, To: 9}}}, Purge{Queue: old},
		Mark{Queue: old, Upto: 9}, ConsumerPresence{Queue: old, Present: true}, DeleteUnused{Queue: old, Since: 1 << 40},
		DeleteQueue{Vhost: 1, Name: "q", Number: old}} {
		w.do(c)
		if i, ok := w.QueueByNumber(q); !ok || i.Messages != 1 || i.Mark != 0 || i.InUse {
			t.Fatalf("%T for the deleted queue changed the new one: %+v", c, i)
		}
	}
	w.reload()
	if next := w.queue("r"); next <= q {
		t.Errorf("queue number %d was reused after a restore", next)
	}
	w.is("settled", w.one(Settle{Queue: q, Runs: []Run{{From: 1, To: 1}}}).Messages, uint64(1))
	w.is("settled again", w.one(Settle{Queue: q, Runs: []Run{{From: 1, To: 1}}}).Messages, uint64(0))
	w.is("acknowledged", w.Totals().Acknowledged, uint64(1))
}

func TestRule3UnacknowledgedMessagesAreNotReady(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "a", "b", "c", "d")
	r := w.one(Purge{Queue: q, Held: []Run{{From: 2, To: 2}, {From: 4, To: 9}}})
	w.is("purged", r.Messages, uint64(2))
	w.is("left", w.bodies(q), "b d")
	r = w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true, Held: []Run{{From: 2, To: 2}}})
	w.is("if-empty with a ready message", r, Result{Code: PreconditionFailed, Message: "PRECONDITION_FAILED - queue 'q' in vhost '/' not empty"})
	r = w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true, Held: []Run{{From: 4, To: 4}, {From: 2, To: 2}}}) // Held need not be sorted
	w.is("if-empty with only unacknowledged messages", r, Result{})
	w.is("queues", w.Totals().Queues, 0)
}

func (w *harness) publishSequence(sequence uint64, exchange, key string) Result {
	w.Helper()
	return w.one(&Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Properties: properties(nil, 2), Body: fmt.Append(nil, sequence), Producer: []byte("p"), Sequence: sequence})
}

func TestRule5DuplicatesAreAnsweredWithTheFirstOutcome(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.is("first", w.publishSequence(1, "", "q"), Result{Routed: 1})
	w.is("unroutable", w.publishSequence(2, "", "none"), Result{})
	w.is("refused", w.publishSequence(3, "none", "q").Code, NotFound)
	w.do(DeleteQueue{Vhost: 1, Name: "q"}, PutQueue{Vhost: 1, Name: "none", Durable: true})
	w.is("retry after the queue is deleted", w.publishSequence(1, "", "q"), Result{Routed: 1, Duplicate: true})
	w.is("retry of an unroutable publish", w.publishSequence(2, "", "none"), Result{Duplicate: true})
	w.is("retry of a refused publish", w.publishSequence(3, "", "none"), Result{Routed: 1})
	w.is("duplicates", w.Totals().Duplicates, uint64(2))
	w.is("published", w.Totals().Published, uint64(3))
	_ = q
}

func TestRule5PartiallyRefusedPublishIsNotRepeated(t *testing.T) {
	w := newHarness(t)
	all := w.queue("all")
	few := w.one(PutQueue{Vhost: 1, Name: "few", Durable: true, Arguments: encodeTable("x-max-length", int32(1), "x-overflow", "reject-publish")}).Queue
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "all"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "few"})
	w.publishSequence(1, "", "few")
	first := w.publishSequence(2, "amq.fanout", "")
	w.is("outcome", first.Code, QueueFull)
	w.is("queues that accepted the message", first.Routed, uint32(1))
	w.do(&Purge{Queue: few})
	again := w.publishSequence(2, "amq.fanout", "")
	w.is("outcome of the retry", again.Code, QueueFull)
	w.is("duplicate", again.Duplicate, true)
	w.is("queue", w.bodies(all), "2")
}

func TestRule5RefusedPublishIsDeadLetteredOnce(t *testing.T) {
	w := newHarness(t)
	w.queue("dead")
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish-dlx",
		"x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")}).Queue
	for range 2 {
		w.is("outcome", w.publishSequence(1, "", "q").Code, QueueFull)
	}
	dying, err := w.ReadDying(q, 0, DyingSet{}, 10, 1000)
	w.is("error", err, nil)
	w.is("dead letters", len(dying), 1)
}

func TestRule5GapsAndResendsInOrder(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	for _, n := range []uint64{1, 2, 5, 6, 9} { // 3, 4, 7 and 8 were lost in transit
		w.is("first", w.publishSequence(n, "", "q"), Result{Routed: 1})
	}
	w.reload()
	for n := uint64(1); n <= 10; n++ { // the client resends everything in order, then a new message
		lost := slices.Contains([]uint64{3, 4, 7, 8, 10}, n)
		w.is(fmt.Sprint("resend ", n), w.publishSequence(n, "", "q"), Result{Routed: 1, Duplicate: !lost})
	}
	w.is("queue", w.bodies(q), "1 2 5 6 9 3 4 7 8 10")
}

func TestRule5WindowSurvivesASnapshot(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.publishSequence(1, "", "q")
	w.publishSequence(ProducerWindow+1, "", "q")
	for range 2 {
		w.is("at the window's edge", w.publishSequence(1, "", "q"), Result{Routed: 1, Duplicate: true})
		w.reload()
	}
	w.is("publish that advances the window", w.publishSequence(ProducerWindow+2, "", "q"), Result{Routed: 1})
	for range 2 {
		r := w.publishSequence(1, "", "q")
		w.is("below the window", r.Code, SequenceTooOld)
		w.is("duplicate flag below the window", r.Duplicate, false)
		w.reload()
	}
	w.is("messages", w.Totals().Messages, uint64(3))
}

func TestRule5IdleProducersAreForgotten(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.publishSequence(1, "", "q")
	w.now += ProducerIdle - 1
	w.is("within 24 h", w.publishSequence(1, "", "q").Duplicate, true)
	w.now += ProducerIdle - 1
	w.is("duplicate after a retry renewed the producer", w.publishSequence(1, "", "q").Duplicate, true)
	w.now += ProducerIdle
	w.do()
	w.is("producers", w.Totals().Producers, 0)
	w.is("after 24 h", w.publishSequence(1, "", "q").Duplicate, false)
}

func part(session Session, upload, offset, total uint64, b string) BodyPart {
	return BodyPart{Session: session, Upload: upload, Offset: offset, Total: total, Bytes: []byte(b)}
}

func TestRule7UploadsEndWithTheirPublishClientOrTerm(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	s := Session{Term: 1, Number: 4}
	uploaded := func() {
		t.Helper()
		w.do(part(s, 1, 0, 6, "abc"), part(s, 1, 3, 6, "def"))
		w.is("uploads", stateOf(w.Machine).uploads.Len(), 1)
	}
	publish := &Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2), Upload: 1, Session: s}
	refused := &Publish{Vhost: 1, Exchange: "none", Properties: properties(nil, 2), Upload: 1, Session: s}
	for name, c := range map[string]Command{"publish": publish, "refused publish": refused, "client": ClientGone{Session: s}, "rollback": DropUpload{Session: s, Upload: 1},
		"term": LeaderStarted{Leader: "n"}, "wrong part": part(s, 1, 1, 6, "x"), "transaction": &Transaction{Operations: []Command{publish, refused}}} {
		uploaded()
		w.reload()
		w.do(c)
		if stateOf(w.Machine).uploads.Len() != 0 || stateOf(w.Machine).uploads.Bytes() != 0 || len(stateOf(w.Machine).drop.owned) != 0 {
			t.Errorf("%s did not drop the upload", name)
		}
	}
	w.is("queue", w.bodies(q), "abcdef")
	uploaded()
	w.is("publish of another session's upload", w.one(&Publish{Vhost: 1, RoutingKey: "q", Upload: 1, Session: Session{Term: 1, Number: 5}}).Code, PreconditionFailed)
	w.do(part(s, 2, 0, 6, "abc"))
	w.is("unfinished", w.one(&Publish{Vhost: 1, RoutingKey: "q", Upload: 2, Session: s}).Code, PreconditionFailed)
	w.is("uploads after publishing an unfinished one", stateOf(w.Machine).uploads.Len(), 1)
	w.is("too large", w.one(part(s, 3, 0, MaxBody+1, "x")).Code, ContentTooLarge)
}

func TestRule8TransactionsAreAllOrNone(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "a", "b")
	w.do(Settle{Queue: q, Runs: []Run{{From: 1, To: 1}}})
	publish := func(exchange, body string) *Publish {
		return &Publish{Vhost: 1, Exchange: exchange, RoutingKey: "q", Properties: properties(nil, 2), Body: []byte(body)}
	}
	r := w.one(&Transaction{Operations: []Command{publish("", "c"), &Settle{Queue: q, Runs: []Run{{From: 2, To: 2}}}, publish("none", "d")}})
	w.is("refused", r, Result{Code: NotFound, Message: "NOT_FOUND - no exchange 'none' in vhost '/'"})
	w.is("queue", w.bodies(q), "b")
	r = w.one(&Transaction{Operations: []Command{publish("", "c"), &Settle{Queue: q, Runs: []Run{{From: 1, To: 2}}}, &Settle{Queue: 999, Runs: []Run{{From: 1, To: 1}}}, publish("", "d")}})
	// Acknowledging a missing message does not fail the transaction.
	w.is("committed", r, Result{Parts: []Result{{Routed: 1}, {Messages: 1}, {}, {Routed: 1}}})
	w.is("queue", w.bodies(q), "c d")
	old := publish("", "e")
	old.Producer, old.Sequence = []byte("p"), 1
	far := publish("", "f")
	far.Producer, far.Sequence = []byte("p"), ProducerWindow+2
	w.is("sequence made too old by an earlier operation", w.one(&Transaction{Operations: []Command{far, old}}).Code, SequenceTooOld)
	w.is("producers", w.Totals().Producers, 0)
	many := &Transaction{Operations: slices.Repeat([]Command{&Settle{Queue: q}}, MaxTransactionOperations+1)}
	var b Batch
	b.Begin(1, 1, 0, 0)
	b.Append(many)
	if _, err := w.Apply(w.index+1, 1, b.Finish()); !errors.Is(err, ErrEntry) {
		t.Errorf("%d operations: %v", len(many.Operations), err)
	}
}

func TestRule9QuorumQueuesKeepTransientMessages(t *testing.T) {
	w := newHarness(t)
	keeps := w.one(PutQueue{Vhost: 1, Name: "keeps", Durable: true, Arguments: encodeTable("x-queue-type", "quorum")}).Queue
	plain := w.queue("plain")
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "keeps"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "plain"})
	for _, mode := range []byte{1, 2, 0} {
		w.do(&Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(nil, mode), Body: fmt.Append(nil, mode)})
	}
	w.reload()
	for w.one(DropTransient{Limit: 1}).Messages > 0 {
	}
	w.is("quorum", w.bodies(keeps), "1 2 0")
	w.is("classic", w.bodies(plain), "2")
}

func TestRule11RedeliveryWatermark(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "a", "b", "c")
	w.do(Mark{Queue: q, Upto: 2})
	w.do(Mark{Queue: q, Upto: 1})
	w.is("same term", w.bodies(q), "a b c")
	w.term++
	w.do(LeaderStarted{Leader: "n2"})
	w.is("next term", w.bodies(q), "a! b! c")
	w.do(Mark{Queue: q, Upto: 4096})
	w.publish("q", "d")
	w.reload()
	w.term++
	w.do(LeaderStarted{Leader: "n3"})
	w.publish("q", "e") // e is not flagged as redelivered, although the old Mark covered its sequence
	w.is("term after", w.bodies(q), "a! b! c! d! e")
	i, _ := w.QueueByNumber(q)
	w.is("mark and redelivery watermark", []uint64{i.Mark, i.Suspicion}, []uint64{4, 4})
	w.do(Settle{Queue: q, Kind: Return, Runs: []Run{{From: 5, To: 5}}})
	w.is("returned", w.bodies(q), "a! b! c! d! e!")
}

func TestRule14TheClockNeverGoesBack(t *testing.T) {
	w := newHarness(t)
	w.do()
	w.now = 400
	w.do(LeaderStarted{Leader: "n", Cold: true})
	w.is("clock", w.Clock(), int64(1000))
	w.now = 1001
	w.do()
	w.reload()
	w.is("clock", w.Clock(), int64(1001))
}

func TestRule16SnapshotAfterMembershipChange(t *testing.T) {
	if _, ok := New(Options{}).FSM().(raft.ConfigurationStore); !ok {
		t.Error("the FSM is not a raft.ConfigurationStore, so snapshots would fail after a membership change")
	}
}

// A restore ignores records appended after the snapshot, which a process leaves behind if it
// crashes during its next snapshot.
func TestRule16RecordsAtOrAboveTheNextSequenceAreIgnored(t *testing.T) {
	mem := vfs.NewMem()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 5)
	options := Options{Files: mem, Dir: "/data/messages"}
	w := newHarness(t)
	w.Machine = New(options)
	persist := func(complete bool) string {
		t.Helper()
		taken, err := w.FSM().Snapshot()
		must(t, err)
		defer taken.Release()
		sink, err := snapshots.Create(1, w.index, 1, raft.Configuration{}, 1, nil)
		must(t, err)
		must(t, taken.Persist(sink))
		if complete {
			err = sink.Close()
		} else {
			err = sink.Cancel()
		}
		must(t, err)
		return sink.ID()
	}
	q := w.queue("q")
	w.publish("q", "a", "b")
	_, hash := w.Hash()
	id := persist(true)
	w.publish("q", "c", "d")
	persist(false) // the cancelled snapshot leaves messages c and d in the message file
	_ = w.Close()
	w.Machine = New(options)
	_, r, err := snapshots.Open(id)
	must(t, err)
	must(t, w.FSM().Restore(r))
	w.is("queue", w.bodies(q), "a b")
	if _, got := w.Hash(); got != hash {
		t.Errorf("hash = %x, want %x", got, hash)
	}
	i, _ := w.QueueByNumber(q)
	w.is("next", i.Next, uint64(3))
	w.index = 3
	w.publish("q", "C") // replay reassigns the same sequences
	persist(true)
	w.is("queue", w.bodies(q), "a b C")
}

func TestRule5Window(t *testing.T) {
	l := &entryLog{t: t, machines: []*Machine{New(Options{})}}
	publish := func(sequence uint64) Result {
		return l.apply(&Publish{Vhost: 1, RoutingKey: "none", Producer: []byte("p"), Sequence: sequence})[0]
	}
	for _, c := range []struct {
		sequence  uint64
		duplicate bool
		code      Code
	}{{5, false, OK}, {3, false, OK}, {4, false, OK}, {3, true, OK}, {70_000, false, OK}, {4463, false, SequenceTooOld},
		{4464, false, OK}, {4464, true, OK}, {70_000, true, OK}} {
		if r := publish(c.sequence); r.Duplicate != c.duplicate || r.Code != c.code {
			t.Errorf("sequence %d: unexpected result %+v", c.sequence, r)
		}
	}
}
