package fsm

import "testing"

// A rejected message is dead-lettered even if its queue is deleted first, whatever deletes the
// queue.
func TestDeadLettersSurviveQueueDeletion(t *testing.T) {
	w := newHarness(t)
	dead := w.queue("dead")
	w.one(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "dead"})
	client := Session{Term: 1, Number: 1}
	arguments := encodeTable("x-dead-letter-exchange", "amq.fanout", "x-expires", int32(1), "x-overflow", "reject-publish", "x-queue-mode", "lazy")
	for _, c := range []struct {
		put  PutQueue
		gone func(number uint64) Command
	}{
		{PutQueue{}, func(uint64) Command { return DeleteQueue{Vhost: 1, Name: "q"} }},
		{PutQueue{}, func(number uint64) Command { return DeleteUnused{Queue: number, Since: w.now} }},
		{PutQueue{Exclusive: true, Owner: client}, func(uint64) Command { return ClientGone{Session: client} }},
		{PutQueue{AutoDelete: true}, func(number uint64) Command { return ConsumerPresence{Queue: number} }},
	} {
		c.put.Vhost, c.put.Name, c.put.Durable, c.put.Arguments = 1, "q", true, arguments
		q := w.one(c.put).Queue
		w.publish("q", "a", "b", "c")
		w.do(ConsumerPresence{Queue: q, Present: true}, &Settle{Queue: q, Kind: Reject, Runs: []Run{{From: 1, To: 2}}})
		if !c.put.AutoDelete {
			w.do(ConsumerPresence{Queue: q})
		}
		w.one(c.gone(q))
		_, known := w.Queue(1, "q")
		w.is("queue exists", known, false)
		w.reload()
		w.is("queues with dead letters", len(w.DyingQueues()), 1)
		dying, err := w.ReadDying(q, 0, DyingSet{}, 10, 1000)
		if err != nil || len(dying) != 2 {
			t.Fatalf("got %d dying messages, error %v; want 2", len(dying), err)
		}
		for _, m := range dying {
			w.is("dead letter", w.one(&DeadLetter{Queue: q, Sequence: m.Sequence, Message: Publish{RoutingKey: "q", Properties: m.Properties, Body: m.Body}}), Result{Routed: 1})
		}
		w.is("dead letters", w.bodies(dead), "a b")
		w.one(Purge{Queue: dead})
		w.is("queues with dead letters", len(w.DyingQueues()), 0)
		w.is("queues", w.Totals().Queues, 1)
	}
}

func TestDeletedQueueDoesNotRetainAMessageBeyondItsDeliveryLimit(t *testing.T) {
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q",
		Arguments: encodeTable("x-dead-letter-exchange", "missing", "x-delivery-limit", int32(0))}).Queue
	w.publish("q", "a")
	w.do(Settle{Queue: q, Kind: Return, Runs: []Run{{From: 1, To: 1}}}, DeleteQueue{Vhost: 1, Name: "q"})
	w.do(DeadLetter{Queue: q, Sequence: 1, Message: Publish{RoutingKey: "q", Body: []byte("a")}})
	w.is("queues with dead letters", len(w.DyingQueues()), 0)
}
