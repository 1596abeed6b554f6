package fsm

import "testing"

// previewed returns what limits a command to the messages that a queue has now.
func (w *harness) previewed(queue uint64) func(Command) Command {
	info, _ := w.QueueByNumber(queue)
	limit, ok := LimitToPreview(queue, info.Preview())
	w.is("the preview is valid", ok, true)
	return limit
}

func TestPreviewedRemovalsSpareNewerMessages(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.publish("q", "a", "b")
	limit := w.previewed(q)
	w.publish("q", "c")
	w.is("deletion", w.one(limit(DeleteQueue{Vhost: 1, Name: "q"})).Code, PreconditionFailed)
	w.is("purge", w.one(limit(Purge{Queue: q, Held: []Run{{From: 1, To: 1}}})), Result{Messages: 1, Routed: 1})
	w.is("messages", w.bodies(q), "a c")
	w.do(Settle{Queue: q, Kind: Acknowledge, Runs: []Run{{From: 3, To: 3}}})
	w.is("deletion once the newer message is gone", w.one(limit(DeleteQueue{Vhost: 1, Name: "q"})), Result{Messages: 1})
}

func TestPreviewCoversDeferredMessages(t *testing.T) {
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")}).Queue
	deferOne := PublishOrDefer{Transaction: Transaction{Operations: []Command{&Publish{Vhost: 1, RoutingKey: "q"}}}, Messages: 9}
	for range 2 { // the first creates the hidden queue
		limit := w.previewed(q)
		w.do(deferOne)
		w.is("deletion", w.one(limit(DeleteQueue{Vhost: 1, Name: "q"})).Code, PreconditionFailed)
	}
	w.is("deletion after a new preview", w.one(w.previewed(q)(DeleteQueue{Vhost: 1, Name: "q"})), Result{Messages: 2})
}

func TestMalformedPreviewsAreRefused(t *testing.T) {
	for _, text := range []string{"", "7", "7.", "8.1", "7.1-", "7.-1", "7.x", "7.18446744073709551615"} {
		if _, ok := LimitToPreview(7, text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}
