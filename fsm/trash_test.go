package fsm

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// verifyTrash checks that the entries have exactly the trashed messages of the queues.
func verifyTrash(s *state) error {
	parts, trashed := map[uint64]int32{}, map[uint64]uint64{}
	var all msgstore.Sizes
	for _, e := range s.trash.Entries() {
		var sizes msgstore.Sizes
		for _, p := range e.Parts {
			parts[p.Queue]++
			trashed[p.Queue] += p.Messages.Sizes().Count
			sizes = sizes.Plus(p.Messages.Sizes())
		}
		if all = all.Plus(sizes); sizes != e.Sizes || sizes.Count == 0 {
			return fmt.Errorf("trash entry %d has %+v, but tracks %+v", e.ID, sizes, e.Sizes)
		}
	}
	if all != s.trash.Sizes() {
		return fmt.Errorf("the trash has %+v, but tracks %+v", all, s.trash.Sizes())
	}
	for e := s.byNumber.Front(); e != nil; e = e.Next() {
		q := e.Value.(*queue)
		stored := q.messages.Totals().Live - q.messages.Len()
		if q.trashParts != parts[q.number] || stored != trashed[q.number] || q.isTrashHolder() && q.trashParts == 0 {
			return fmt.Errorf("queue %d has %d trashed messages in %d parts, but the entries have %d in %d", q.number,
				stored, q.trashParts, trashed[q.number], parts[q.number])
		}
		delete(parts, q.number)
	}
	if len(parts) > 0 {
		return fmt.Errorf("the trash refers to missing queues: %v", parts)
	}
	return nil
}

// trashedMessages reads an entry, and returns the numbers of its parts with their messages.
func trashedMessages(t fataler, m *Machine, id uint64) (parts []uint64, messages [][]Kept) {
	t.Helper()
	entries := m.Trash()
	at := slices.IndexFunc(entries, func(e TrashEntry) bool { return e.ID == id })
	if at < 0 {
		return nil, nil
	}
	vhost, _ := m.Vhost(entries[at].Vhost)
	e, _ := m.TrashEntry(vhost.Number, id)
	for _, p := range e.Parts {
		var all []Kept
		for from := uint64(1); from != 0; {
			kept, next, err := m.ReadKept(p.Number, from, math.MaxUint64, 300, 1<<20)
			must(t, err)
			all, from = append(all, kept...), next
		}
		parts, messages = append(parts, p.Number), append(messages, all)
	}
	return parts, messages
}

// trashed describes the trash, oldest entry first.
func (w *harness) trashed() string {
	w.Helper()
	var entries []string
	for _, e := range slices.Backward(w.Trash()) {
		text := e.Name + " " + e.Reason + ":"
		_, messages := trashedMessages(w, w.Machine, e.ID)
		for _, k := range slices.Concat(messages...) {
			text += " " + string(k.Body)
		}
		entries = append(entries, text)
	}
	return strings.Join(entries, "; ")
}

// restoreTrash moves an entry's messages to a queue, and returns the first refusal.
func (w *harness) restoreTrash(id, to uint64) (refusal Result) {
	w.Helper()
	parts, messages := trashedMessages(w, w.Machine, id)
	for i, part := range parts {
		c := &Move{Queue: part}
		for _, k := range messages[i] {
			c.Messages = append(c.Messages, Moved{Sequence: k.Sequence, To: to, Message: carried(k.Message)})
		}
		for _, r := range w.one(c).Parts {
			if refusal.Code == OK {
				refusal = r
			}
		}
	}
	return refusal
}

func TestPurgeCanBeUndone(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	w.publish("q", "a", "unacknowledged", "b")
	w.do(w.jobWithID("", "q", "job", "id"), Settle{Queue: q, Kind: Return, Runs: []Run{{From: 3, To: 3}}})
	w.is("purged", w.one(Purge{Queue: q, Held: []Run{{From: 2, To: 2}}}).Messages, uint64(3))
	w.is("messages", w.Totals().Messages+w.Totals().Waiting, uint64(1))
	w.is("IDs", w.delayIDs(), 0)
	w.publish("q", "c")
	w.do(cancellation("id"), LeaderStarted{Leader: "n1", Cold: true}, DropTransient{Limit: 9})
	w.reload()
	w.is("trash", w.trashed(), "q purged: a b job")

	w.is("refusal", w.restoreTrash(1, q).Message, "")
	w.is("restored", w.bodies(q), "unacknowledged c a b")
	w.is("trash afterwards", w.trashed(), "")
	w.reload()
	e, found := w.TrashEntry(1, 1)
	w.is("the emptied entry is known", found, true)
	w.is("its restored messages", e.Restored, uint64(3))
	w.releaseDue(100)
	w.is("the job is still early", w.scheduledBodies(q), "job")
	w.releaseDue(1)
	w.is("due", w.bodies(q), "unacknowledged c a b job")
	w.is("trash holders", len(stateOf(w.Machine).trashHolders), 0)
}

func TestDeletedQueueIsInTheTrash(t *testing.T) {
	w := newTarget(t)
	dead := w.queue("dead")
	arguments := encodeTable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead", "x-max-length", int32(2),
		"x-overflow", "reject-publish")
	q := w.jobQueue("q", arguments)
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "dead"}, w.job("", "q", "job"))
	w.publish("q", "rejected", "claimed")
	w.do(Settle{Queue: q, Kind: Reject, Runs: []Run{{From: 1, To: 1}}}, Claim{Queue: q, Runs: []Run{{From: 2, To: 2}}})
	w.publish("q", "a", "b")
	w.do(&PublishOrDefer{Messages: 9, Bytes: 1 << 20, Transaction: Transaction{Operations: []Command{
		&Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(nil, 2), Body: []byte("deferred")}}}})
	w.do(DeleteQueue{Vhost: 1, Name: "q"})
	w.reload()
	w.is("trash", w.trashed(), "q deleted: claimed a b deferred job")
	w.is("former arguments", w.Trash()[0].Arguments, arguments)
	w.do(&DeadLetter{Queue: q, Sequence: 1, Message: Publish{Properties: properties(nil, 2), Body: []byte("rejected")}})
	w.is("dead letters", w.bodies(dead), "deferred rejected")
	w.is("queues", w.Totals().Queues, 1)

	target := newTarget(t)
	old := target.queue("old")
	target.publish("old", "discarded by the restore")
	target.do(DeleteQueue{Vhost: 1, Name: "old", Number: old})
	target.restoreFrom(w, FinishRestore{})
	target.is("trash of a restored backup", target.trashed(), w.trashed())
	summary, err := VerifyExport(bytes.NewReader(exportOf(w, w.Machine)))
	must(t, err)
	w.is("messages in the backup", summary.Messages, uint64(2))
	w.is("trashed messages in the backup", summary.TrashedMessages, uint64(5))

	again := w.queue("q")
	w.is("refusal", w.restoreTrash(1, again).Message, "")
	w.is("restored", w.bodies(again), "claimed a b deferred")
	w.is("scheduled", w.scheduledBodies(again), "job")
	w.is("trash holders", len(stateOf(w.Machine).trashHolders), 0)
}

func TestWhatTheTrashKeeps(t *testing.T) {
	durable := PutQueue{Vhost: 1, Name: "q", Durable: true}
	deletion := DeleteQueue{Vhost: 1, Name: "q"}
	for _, c := range []struct {
		name  string
		level uint16
		queue PutQueue
		act   func(q uint64) []Command
		want  string
	}{
		{"auto-delete", feature.Trash, PutQueue{Vhost: 1, Name: "q", Durable: true, AutoDelete: true}, func(q uint64) []Command {
			return []Command{ConsumerPresence{Queue: q, Present: true}, ConsumerPresence{Queue: q}}
		}, "q auto_deleted: a"},
		{"two purges", feature.Trash, durable, func(q uint64) []Command {
			return []Command{Purge{Queue: q}, Purge{Queue: q}, &Publish{Vhost: 1, RoutingKey: "q", Body: []byte("b")}, Purge{Queue: q}, deletion}
		}, "q purged: a; q purged: b"},
		{"an earlier level", feature.Trash - 1, durable, func(uint64) []Command { return []Command{deletion} }, ""},
		{"a vhost without trash", feature.Trash, durable, func(uint64) []Command { return []Command{PutTrashTime{Vhost: 1}, deletion} }, ""},
		{"a transient queue", feature.Trash, PutQueue{Vhost: 1, Name: "q"}, func(uint64) []Command { return []Command{deletion} }, ""},
		{"a stream", feature.Trash, streamNamed("q"), func(uint64) []Command { return []Command{deletion} }, ""},
		{"chosen messages", feature.Trash, durable, func(q uint64) []Command {
			return []Command{DeleteMessages{Queue: q, Runs: []Run{{From: 1, To: 1}}}}
		}, ""},
		{"a deleted vhost", feature.Trash, durable, func(uint64) []Command {
			return []Command{PutTrashTime{Vhost: 1, Time: 5}, deletion, DeleteVhost{Name: "/"}}
		}, ""},
	} {
		w := newHarness(t)
		w.do(raiseTo(c.level)...)
		q := w.one(c.queue).Queue
		w.publish("q", "a")
		w.do(c.act(q)...)
		w.reload()
		w.is(c.name, w.trashed(), c.want)
	}
}

func TestPreviewedPurgeMakesOneEntry(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	w.publish("q", "old")
	w.do(w.job("", "q", "old-job"), w.job("amq.fanout", "", "other-job"))
	info, _ := w.QueueByNumber(q)
	w.publish("q", "new")
	w.do(w.job("", "q", "new-job"))
	wrap, _ := LimitToPreview(q, info.Preview())
	w.do(wrap(Purge{Queue: q}))
	w.reload()
	w.is("trash", w.trashed(), "q purged: old old-job other-job")
	w.releaseDue(101)
	w.is("queue", w.bodies(q), "new new-job")
	w.is("trash after the last job", w.trashed(), "q purged: old old-job other-job")
}

func TestMessagesOverTheDeliveryLimitShareAnEntryForAnHour(t *testing.T) {
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-queue-type", "quorum", "x-delivery-limit", int32(0))}).Queue
	w.publish("q", "a", "b", "c", "d")
	fail := func(sequence uint64) {
		w.do(Settle{Queue: q, Kind: Return, Runs: []Run{{From: sequence, To: sequence}}})
	}
	fail(3)
	w.do(Purge{Queue: q, Held: []Run{{From: 1, To: 2}}})
	w.now += 3600_000 - 1
	w.reload()
	fail(1)
	w.now++
	fail(2)
	w.is("trash", w.trashed(), "q delivery_limit: a c; q purged: d; q delivery_limit: b")
	w.is("the first entry ends", w.Trash()[2].Ends, w.now-1+DefaultTrashTime)
}

func TestRestoreStopsAtLimits(t *testing.T) {
	for name, limit := range map[string]Command{
		"drop-head":   PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "queues", Definition: encodeTable("max-length-bytes", int32(3))},
		"the vhost's": PutLimit{Vhost: 1, Name: "max-bytes", Value: 3},
	} {
		w := newTarget(t)
		q := w.queue("q")
		w.publish("q", "a", "large", "b")
		w.do(Purge{Queue: q})
		w.is(name, w.one(limit).Message, "")
		w.is(name+": refusal", w.restoreTrash(1, q).Code, QueueFull)
		w.is(name+": restored", w.bodies(q), "a")
		w.is(name+": trash", w.trashed(), "q purged: large b")
		w.is(name+": a missing queue", w.restoreTrash(1, q+9).Code, NotFound)
	}
}

func TestSmallPurgesSpareOtherEntries(t *testing.T) {
	w := newTarget(t)
	q, small := w.queue("q"), &Publish{Vhost: 1, RoutingKey: "q"}
	w.queue("deleted")
	w.publish("deleted", "a")
	w.publish("q", "large", "purge")
	w.do(DeleteQueue{Vhost: 1, Name: "deleted"}, Purge{Queue: q})
	w.do(slices.Repeat([]Command{small, Purge{Queue: q}}, trash.MaxEntries+3)...)
	entries := w.Trash()
	w.is("entries", len(entries), trash.MaxEntries)
	w.is("oldest", []uint64{entries[999].ID, entries[998].ID, entries[997].ID}, []uint64{1, 2, 8})
	w.is("deleted early", w.TrashTotals().Deleted[TrashForCount], TrashDeletions{Entries: 5, Messages: 5})
}

func TestTrashExcess(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	for i, size := range []int{1000, 1000, 5000, 1000} {
		name := []string{"deleted", "q", "q", "q"}[i]
		w.queue(name)
		w.publish(name, strings.Repeat("x", size))
		w.do(DeleteQueue{Vhost: 1, Name: "deleted"}, Purge{Queue: q})
		w.now += 10
	}
	const unlimited = math.MaxUint64
	w.is("within the bounds", w.TrashExcess(w.now, TrashBounds{unlimited, unlimited, unlimited}), []DeleteTrash(nil))
	w.is("disk", w.TrashExcess(w.now, TrashBounds{2500, unlimited, unlimited}), []DeleteTrash{{Cause: TrashForDisk, Entries: []uint64{3, 2}}})
	w.is("no memory", w.TrashExcess(w.now, TrashBounds{unlimited, 0, unlimited}), []DeleteTrash{{Cause: TrashForMemory, Entries: []uint64{1, 2, 3, 4}}})
	w.do(PutTrashTime{Vhost: 1, Time: 30})
	w.reload()
	w.is("a shorter time", w.TrashExcess(w.now, TrashBounds{unlimited, unlimited, unlimited}), []DeleteTrash{{Cause: TrashEnded, Entries: []uint64{1, 2}}})
	w.is("only ended entries end", w.one(DeleteTrash{Cause: TrashEnded, Entries: []uint64{1, 3, 9}}).Routed, uint32(1))
	w.do(DeleteTrash{Entries: []uint64{2, 3, 4}})
	w.is("entries", w.TrashTotals().Entries, 0)
	w.is("memory", stateOf(w.Machine).memory.Contents, uint64(0))
	w.wantRefusal(w.one(PutTrashTime{Vhost: 1, Time: MaxTrashTime + 1}), "at most")
}
