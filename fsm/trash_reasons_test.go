package fsm

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

func policyOn(pattern string, definition ...any) PutPolicy {
	return PutPolicy{Vhost: 1, Name: "p", Pattern: pattern, ApplyTo: "queues", Definition: encodeTable(definition...)}
}

func delayedExchange(name string, durable bool) PutExchange {
	return PutExchange{Vhost: 1, Name: name, Type: route.DelayedMessage, Durable: durable, Arguments: encodeTable("x-delayed-type", "fanout")}
}

func (w *harness) reject(queue uint64, from, to uint64) {
	w.Helper()
	w.do(Settle{Queue: queue, Kind: Reject, Runs: []Run{{From: from, To: to}}})
}

// routeDeadLetters does what the leader does for the dead letters of a queue.
func (w *harness) routeDeadLetters(queue uint64) {
	w.Helper()
	dying, err := w.ReadDying(queue, 0, DyingSet{}, 1000, 1<<20)
	must(w, err)
	for _, m := range dying {
		w.do(&DeadLetter{Queue: queue, Sequence: m.Sequence, Deaths: m.Deaths, Message: carried(m)})
	}
}

// offlineSession leaves the MQTT session "device" with one message. It expires after 10 s.
func (w *harness) offlineSession() (queue uint64) {
	w.Helper()
	w.do(append(connectMQTT(firstOwner, 1, "device"), subscribeMQTT(firstOwner, "t"), ClientGone{Session: firstOwner},
		withHeaders(mqtt.Exchange, "t", "a"), &Publish{Vhost: 1, Exchange: mqtt.Exchange, RoutingKey: "t", Body: []byte("qos0")})...)
	return w.queueNumber(mqtt.SessionQueue("device"))
}

func TestTrashTakesWhatNobodyAskedToRemove(t *testing.T) {
	first := []Run{{From: 1, To: 1}}
	deadLettersTo := func(exchange string, setup ...Command) func(*harness, uint64) {
		return func(w *harness, q uint64) {
			w.do(append(setup, policyOn("^q$", "dead-letter-exchange", exchange))...)
			w.reject(q, 1, 2)
			w.routeDeadLetters(q)
		}
	}
	for name, c := range map[string]struct {
		act    func(w *harness, q uint64) // q has the messages a and b
		source TrashSource
		want   string
	}{
		"a missing dead-letter exchange":  {deadLettersTo("typo"), TrashFromQueue, "q dead_letter_unroutable: a b"},
		"an unbound dead-letter exchange": {deadLettersTo("amq.direct"), TrashFromQueue, "q dead_letter_unroutable: a b"},
		"a full dead-letter queue": {deadLettersTo("amq.fanout",
			PutQueue{Vhost: 1, Name: "dead", Arguments: encodeTable("x-max-length", int32(1), "x-overflow", "reject-publish")},
			PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "dead"}), TrashFromQueue, "q dead_letter_unroutable: b"},
		"dead letters of a non-durable queue": {func(w *harness, _ uint64) {
			q := w.one(PutQueue{Vhost: 1, Name: "pika", Arguments: encodeTable("x-dead-letter-exchange", "typo")}).Queue
			w.publish("pika", "c")
			w.reject(q, 1, 1)
			w.routeDeadLetters(q)
		}, TrashFromQueue, "pika dead_letter_unroutable: c"},
		"a delayed message without a route": {func(w *harness, _ uint64) {
			w.do(delayedExchange("later", true), withHeaders("later", "", "c", "x-delay", "5"), withHeaders("later", "", "d", "x-delay", "6"))
			w.releaseDue(6)
		}, TrashFromExchange, "later delayed_unroutable: c d"},
		"a delayed message of a transient exchange": {func(w *harness, _ uint64) {
			w.do(delayedExchange("later", false), withHeaders("later", "", "c", "x-delay", "5"), DropTransient{Limit: 1})
		}, TrashFromExchange, "later exchange_deleted: c"},
		"transient messages at a restart": {func(w *harness, _ uint64) {
			w.do(&Publish{Vhost: 1, RoutingKey: "q", Body: []byte("c")}, &Publish{Vhost: 1, RoutingKey: "q", Body: []byte("d")},
				LeaderStarted{Leader: "n1", Cold: true}, DropTransient{Limit: 1}, DropTransient{Limit: 9})
		}, TrashFromQueue, "q transient: c d"},
		"a lowered limit": {func(w *harness, q uint64) {
			w.do(policyOn("^q$", "max-length", int32(1)), Trim{Queue: q, Limit: 9})
			w.publish("q", "c") // the limit drops b as usual
		}, TrashFromQueue, "q over_limit: a"},
		"a publish that overtakes the trimming": {func(w *harness, _ uint64) {
			w.do(policyOn("^q$", "max-length", int32(1)))
			w.reload()
			w.publish("q", "c", "d")
		}, TrashFromQueue, "q over_limit: a b"},
		"a requeue that overtakes the trimming": {func(w *harness, q uint64) {
			w.do(policyOn("^q$", "max-length", int32(1)), Settle{Queue: q, Kind: Requeue, Runs: first})
		}, TrashFromQueue, "q over_limit: a"},
		"a shovel": {func(w *harness, q uint64) {
			w.do(Settle{Queue: q, Kind: Undeliverable, Runs: first})
		}, TrashFromQueue, "q shovel_unroutable: a"},
		"a selection": {func(w *harness, q uint64) {
			w.do(withHeaders("", "q", "job", "x-delay", "9"), TrashMessages{Queue: q, Runs: first})
			w.do(TrashMessages{Queue: w.ScheduleQueues(q)[0].Number, Runs: first}, TrashMessages{Queue: q, Runs: []Run{{From: 2, To: 2}}})
		}, TrashFromQueue, "q selected: a b job"},
		"an expired session": {func(w *harness, _ uint64) {
			w.offlineSession()
			w.now += 10_000
			w.do(DeleteMQTTSession{Vhost: 1, Client: "device", IfDue: true})
		}, TrashFromSession, "device session_expired: a"},
		"a client that returns too late": {func(w *harness, _ uint64) {
			w.offlineSession()
			w.now += 10_000
			w.do(connectMQTT(secondOwner, 1, "device")...)
		}, TrashFromSession, "device session_expired: a"},
		"a deleted session": {func(w *harness, _ uint64) {
			w.offlineSession()
			w.do(DeleteMQTTSession{Vhost: 1, Client: "device"})
		}, TrashFromSession, "device session_deleted: a"},
		"a message that an MQTT client cannot receive": {func(w *harness, _ uint64) {
			w.reject(w.offlineSession(), 1, 1)
		}, TrashFromQueue, mqtt.SessionQueue("device") + " undeliverable: a"},
		"a deleted stream": {func(w *harness, _ uint64) {
			w.do(streamNamed("s"), withHeaders("", "s", "c"), DeleteQueue{Vhost: 1, Name: "s"})
		}, TrashFromQueue, "s deleted: c"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTarget(t)
			q := w.queue("q")
			w.do(withHeaders("", "q", "a"), withHeaders("", "q", "b"))
			c.act(w, q)
			w.reload()
			if got := w.trashed(); got != c.want {
				t.Fatalf("the trash has %q, want %q", got, c.want)
			}
			restored := newTarget(t)
			restored.queue("uses a number")
			restored.do(DeleteQueue{Vhost: 1, Name: "uses a number"})
			restored.restoreFrom(w, FinishRestore{})
			w.is("source in a restored backup", restored.Trash()[0].Source, c.source)

			review := w.queue("review")
			w.is("refusal", w.restoreTrash(w.Trash()[0].ID, review).Message, "")
			w.releaseDue(10)
			_, want, _ := strings.Cut(c.want, ": ")
			w.is("restored", w.bodies(review), want)
		})
	}
}

func TestTrashLeavesWhatClientsAskedToRemove(t *testing.T) {
	w := newTarget(t)
	limited := w.one(PutQueue{Vhost: 1, Name: "limited", Durable: true, Arguments: encodeTable("x-max-length-bytes", int32(50))}).Queue
	w.publish("limited", slices.Repeat([]string{"a"}, 60)...)
	w.publish("limited", strings.Repeat("a", 45))
	w.reject(limited, 61, 61)
	w.offlineSession()
	w.do(OpenSession{Session: secondOwner}, ConnectMQTT{Owner: secondOwner, Vhost: 1, Client: "device", Clean: true})
	w.do(PutQueue{Vhost: 1, Name: "transient"}, withHeaders("", "transient", "a"), DropTransient{Limit: 1})
	w.do(streamNamed("s", "x-max-length-bytes", int32(1)), withHeaders("", "s", "a"), withHeaders("", "s", "b"))
	w.is("trash", w.trashed(), "")
}

func TestEarlierLevelsTrashNothingMore(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(feature.FullTrash - 1)...)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-dead-letter-exchange", "typo")}).Queue
	w.publish("q", "a")
	w.reject(q, 1, 1)
	w.routeDeadLetters(q)
	w.do(delayedExchange("later", true), withHeaders("later", "", "b", "x-delay", "5"), DeleteExchange{Vhost: 1, Name: "later"})
	w.is("trash", w.trashed(), "")
	w.wantRefusal(w.one(TrashMessages{Queue: q}), "needs feature level")
}

func TestWaitingDeadLettersJoinTheirDeletedQueue(t *testing.T) {
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-queue-type", "quorum", "x-dead-letter-exchange", "typo",
		"x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish")}).Queue
	w.publish("q", "a", "b", "c")
	w.reject(q, 1, 2)
	w.routeDeadLetters(q)
	w.is("while they wait", w.trashed(), "")
	w.do(DeleteQueue{Vhost: 1, Name: "q"})
	w.is("queues whose dead letters the leader routes", w.observed.Dying, []uint64{q})
	w.reload()
	w.routeDeadLetters(q)
	w.reload()
	w.is("trash", w.trashed(), "q deleted: a b c")
}

func TestShorterRetentionUsesTheTrash(t *testing.T) {
	for name, c := range map[string]struct {
		definition []any
		want       string
	}{
		"age":          {[]any{"max-age", "2s"}, "0 1 2 3 4 5 6 7"},
		"a small size": {[]any{"max-length-bytes", int32(1)}, "0 1 2 3 4 5 6 7 8"},
		"a large size": {[]any{"max-length-bytes", int32(8700)}, "0 1"},
	} {
		w, stream := newStreamHarness(t)
		for i := range 10 {
			w.now += 1000
			w.do(withHeaders("", "s", fmt.Sprint(i), "padding", strings.Repeat("x", 1000)))
		}
		w.do(policyOn("^s$", c.definition...))
		w.is(name+": overfull", w.Overfull(), []uint64(nil))
		w.reload()
		w.is(name, w.trashed(), "s over_limit: "+c.want)
		w.is(name+": first", w.streamInfo(stream).First, uint64(len(strings.Fields(c.want))+1))
	}
}

// The bindings of a queue have no order that all nodes share.
func TestEntriesOfOneCommandAreOrderedByName(t *testing.T) {
	w := newTarget(t)
	w.queue("q")
	for _, name := range []string{"b", "c", "a"} {
		e := delayedExchange(name, true)
		e.AutoDelete = true
		w.do(e, PutBinding{Vhost: 1, Source: name, Destination: "q"}, withHeaders(name, "", name, "x-delay", "5"))
	}
	w.do(withHeaders("", "q", "ready"), withHeaders("", "q", "job", "x-delay", "5"), DeleteQueue{Vhost: 1, Name: "q"})
	w.reload()
	w.is("trash", w.trashed(), "a exchange_deleted: a; b exchange_deleted: b; c exchange_deleted: c; q deleted: ready job")
}

func TestAutomaticRemovalsDisplaceNoPurge(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.publish("q", strings.Repeat("x", 5000))
	w.do(Purge{Queue: q})
	var commands []Command
	for i := range trash.MaxEntries + 5 {
		name := fmt.Sprint("x", i)
		commands = append(commands, delayedExchange(name, true), withHeaders(name, "", "", "x-delay", "5"),
			withHeaders(name, "", "", "x-delay", "5"), DeleteExchange{Vhost: 1, Name: name})
	}
	w.do(commands...)
	w.reload()
	entries := w.Trash()
	w.is("entries", len(entries), trash.MaxEntries+1)
	w.is("the oldest", entries[trash.MaxEntries].Reason, "purged")
	excess := w.TrashExcess(w.now, TrashBounds{5500, math.MaxInt64, math.MaxInt64})
	if len(excess) != 1 || len(excess[0].Entries) < trash.MaxEntries-5 || slices.Contains(excess[0].Entries, 1) {
		t.Errorf("the excess is %v, want most entries except the purge", excess)
	}
}

func TestVhostKeepsItsShareOfTheTrash(t *testing.T) {
	w := newTarget(t)
	purges := func(vhost uint64, n int) {
		q := w.one(PutQueue{Vhost: vhost, Name: "q", Durable: true}).Queue
		w.do(slices.Repeat([]Command{&Publish{Vhost: vhost, RoutingKey: "q"}, Purge{Queue: q}}, n)...)
	}
	entriesOfFirst := func() int {
		return len(slices.DeleteFunc(w.Trash(), func(e TrashEntry) bool { return e.Vhost != "/" }))
	}
	purges(1, 900)
	large := w.producerVhost("large")
	var setup []Command
	for i := range maxDeletedAtOnce + deletedPerStep {
		name := fmt.Sprint(i)
		setup = append(setup, PutQueue{Vhost: large, Name: name, Durable: true}, &Publish{Vhost: large, RoutingKey: name})
	}
	w.do(setup...)
	step, _ := w.VhostDeletionStep(large)
	w.do(step...)
	w.is("after a step that deletes another vhost", entriesOfFirst(), 900)

	other := w.producerVhost("other")
	purges(other, 450)
	w.do(slices.Repeat([]Command{PutQueue{Vhost: other, Name: "d", Durable: true}, &Publish{Vhost: other, RoutingKey: "d"},
		DeleteQueue{Vhost: other, Name: "d"}}, 450)...)
	w.is("beside a vhost with two reasons", entriesOfFirst(), trash.MaxEntries/2)
}

func TestOnlyLargeEntriesExceedTheBoundOfAnEntry(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.do(&Publish{Vhost: 1, RoutingKey: "q"}, Purge{Queue: q})
	w.do(PutQueue{Vhost: 1, Name: "large", Durable: true}, &Publish{Vhost: 1, RoutingKey: "large", Body: make([]byte, 1<<20)},
		DeleteQueue{Vhost: 1, Name: "large"})
	w.is("excess", w.TrashExcess(w.now, TrashBounds{math.MaxInt64, math.MaxInt64, 100 << 10}),
		[]DeleteTrash{{Cause: TrashForMemory, Entries: []uint64{2}}})
}

func TestRestoredJobsExceedALengthLimitOnlyWhileScheduled(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", encodeTable("x-max-length", int32(2)))
	for i := range int64(6) {
		w.do(withHeaders("", "q", fmt.Sprint(i), "eta", w.in((i+1)*60_000)))
	}
	w.do(Purge{Queue: q})
	w.is("refusal", w.restoreTrash(1, q).Message, "")
	w.is("scheduled", w.scheduledBodies(q), "0 1 2 3 4 5")

	w.do(Purge{Queue: q})
	w.now += 3*60_000 + 1
	w.do(UseQueue{Queue: q})
	w.is("refusal of the third overdue job", w.restoreTrash(2, q).Code, QueueFull)
	w.is("ready", w.bodies(q), "0 1")
	w.is("trash", w.trashed(), "q purged: 2 3 4 5")
}

func TestRestoredJobsGetTheirIDsBack(t *testing.T) {
	w := newTarget(t)
	q, other := w.jobQueue("q", nil), w.jobQueue("other", nil)
	cancel := func(exchange, key, id string) uint32 {
		return w.one(withHeaders(exchange, key, "", "x-delay-cancel", id)).Routed
	}
	w.do(w.jobWithID("", "q", "free", "a"), w.jobWithID("", "q", "old", "b"), w.jobWithID("amq.fanout", "", "copy", "c"), Purge{Queue: q})
	w.do(w.jobWithID("", "q", "newer", "b"))
	w.is("refusal", w.restoreTrash(1, q).Message, "")
	w.reload()
	w.is("cancelled copies", []uint32{cancel("", "q", "a"), cancel("", "q", "b"), cancel("amq.fanout", "", "c")}, []uint32{1, 1, 2})
	w.is("scheduled", []string{w.scheduledBodies(q), w.scheduledBodies(other)}, []string{"old", ""})

	w.do(w.jobWithID("", "q", "limited", "d"), Purge{Queue: q}, LimitDelayIDs{Max: 1})
	w.wantNack(w.restoreTrash(2, q), "x-delay-id would exceed")
}
