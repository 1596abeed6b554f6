package fsm

import "testing"

func (w *harness) firstCounts(queue uint64) [2]uint32 {
	w.Helper()
	kept, _, err := w.ReadKept(queue, 1, 1, 1, 1)
	if err != nil || len(kept) != 1 {
		w.Fatalf("got %d messages and error %v", len(kept), err)
	}
	return [2]uint32{kept[0].DeliveryCount, kept[0].Uncounted}
}

func TestUncountedRequeuesSurviveRestores(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-delivery-limit", int32(2))},
		Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2)})
	q, first := w.queueNumber("q"), []Run{{From: 1, To: 1}}
	w.annotate(q, 1, "x-a", "1")
	for _, kind := range []SettleKind{Return, Requeue, Requeue, Return, Requeue} {
		w.do(Settle{Queue: q, Kind: kind, Runs: first})
	}
	w.reload()
	w.is("counts", w.firstCounts(q), [2]uint32{2, 3})
	w.is("all requeues", w.DeliveryCounts(q, []uint64{1})[0], int64(5))

	target := newTarget(t)
	target.restoreFrom(w, FinishRestore{})
	v, _ := target.Vhost("/")
	restored, _ := target.Queue(v.Number, "q")
	w.is("restored counts", target.firstCounts(restored.Number), [2]uint32{2, 3})
	w.is("restored headers", target.firstHeaders(restored.Number), "x-a=1")
	target.do(Settle{Queue: restored.Number, Kind: Return, Runs: first})
	w.is("bytes after the third failure", stateOf(target.Machine).failures.Bytes(), uint64(0))
}

// fillFailures fills the table of counts with entries for sequences that q has not reached.
func (w *harness) fillFailures(q *queue) (empty func()) {
	table, filler, sequence := &stateOf(w.Machine).failures, make([]byte, MaxAnnotationBytes), uint64(100)
	for ; len(filler) > 0; sequence++ {
		if table.Put(1, q.annotationKey(sequence), filler, 0) != nil {
			filler = filler[:len(filler)/2]
		}
	}
	return func() {
		for ; sequence >= 100; sequence-- {
			table.Remove(q.annotationKey(sequence))
		}
	}
}

func TestRequeueKeepsAMessageWhenTheTableIsFull(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-delivery-limit", int32(0))},
		Publish{Vhost: 1, RoutingKey: "q"})
	q := stateOf(w.Machine).queues[w.queueNumber("q")]
	w.fillFailures(q)
	stateOf(w.Machine).requeue(q, 1, Requeue)
	w.is("counts", w.firstCounts(q.number), [2]uint32{1, 0})
}

func TestRequeuesThatTheFullTableMissedAreNoFailures(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-delivery-limit", int32(2))},
		Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2)})
	q := stateOf(w.Machine).queues[w.queueNumber("q")]
	empty := w.fillFailures(q)
	for _, kind := range []SettleKind{Unseen, Requeue, Unseen, Return} {
		stateOf(w.Machine).requeue(q, 1, kind)
	}
	w.is("messages after one failure", q.messages.Len(), uint64(1))
	empty()
	w.do(Publish{Vhost: 1, RoutingKey: "q", Properties: properties(nil, 2)})
	w.reload()
	target := newTarget(t)
	target.restoreFrom(w, FinishRestore{})
	v, _ := target.Vhost("/")
	for _, want := range []uint64{2, 2, 0} { // both get their three attempts
		restored, _ := target.Queue(v.Number, "q")
		target.do(Settle{Queue: restored.Number, Kind: Return, Runs: []Run{{From: 1, To: 2}}})
		restored, _ = target.Queue(v.Number, "q")
		w.is("messages", restored.Messages, want)
	}
}

func TestUnseenDeliveriesUseNoAttemptAndNoBackoff(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-delivery-limit", int32(2),
		"x-delayed-retry-min", int32(1000))}, Publish{Vhost: 1, RoutingKey: "q"})
	q := w.queueNumber("q")
	waitAfter := func(kind SettleKind) int64 {
		w.do(Settle{Queue: q, Kind: kind, Runs: []Run{{From: 1, To: 1}}})
		w.reload()
		kept, _, _ := w.ReadKept(q, 1, 1, 1, 1)
		w.is("messages", len(kept), 1)
		return max(kept[0].NotBefore-max(stateOf(w.Machine).clock, 1), 0)
	}
	for range 6 {
		w.is("wait after an unseen delivery", waitAfter(Unseen), int64(0))
	}
	w.is("wait after the first failure", waitAfter(Return), int64(1000))
	w.is("wait after a release", waitAfter(Requeue), int64(2000))
	w.is("counts", w.firstCounts(q), [2]uint32{1, 7})
}

func TestRequeuesNeedTheirLevels(t *testing.T) {
	for kind, level := range map[SettleKind]uint16{Requeue: LevelRequeue, Unseen: LevelClients} {
		settle := Settle{Kind: kind}
		for _, c := range []Command{settle, &settle, &Transaction{Operations: []Command{&settle}}} {
			if checkLevel(c, level-1).Code == OK || checkLevel(c, level).Code != OK {
				t.Errorf("%T of kind %d does not start at level %d", c, kind, level)
			}
		}
	}
}
