package fsm

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// scheduled returns a message for queue q that waits 10 ms.
func scheduled(id, body string) *Publish {
	return withHeaders("", "q", body, "x-delay", int32(10), "x-delay-id", id)
}

func cancellation(id string) *Publish { return withHeaders("", "q", "cancel", "x-delay-cancel", id) }

func (w *harness) delayIDs() int { return stateOf(w.Machine).delayIDs.Len() }

func TestDelayIDReplacesAndCancels(t *testing.T) {
	w := newTarget(t)
	q, other := w.queue("q"), w.queue("other")
	w.do(deliverAtPolicy("q", "eta"), scheduled("a", "a1"), scheduled("b", "b1"), scheduled("c", "c1"),
		withHeaders("", "other", "other", "x-delay", int32(10), "x-delay-id", "a"))
	w.reload()
	w.is("replacing", w.one(scheduled("a", "a2")), Result{Routed: 1})
	w.do(withHeaders("", "q", "c2", "eta", w.in(5), "x-delay-id", "c"), withHeaders("", "q", "undelayed", "x-delay-id", "a"))
	w.is("cancelling", w.one(cancellation("b")), Result{Routed: 1})
	w.is("cancelling again", w.one(cancellation("b")), Result{})
	w.is("cancelling without an ID", w.one(cancellation("")), Result{})
	w.is("cancelling elsewhere", w.one(withHeaders("amq.direct", "q", "", "x-delay-cancel", "a")), Result{})
	w.releaseDue(10)
	w.is("queued", []string{w.bodies(q), w.bodies(other)}, []string{"undelayed c2 a2", "other"})
	w.is("cancelling too late", w.one(cancellation("a")), Result{})
	totals := w.Totals()
	w.is("delayed, released, discarded", []uint64{totals.Delayed, totals.Released, totals.DelayedDiscarded}, []uint64{6, 3, 3})
	w.is("IDs", w.delayIDs(), 0)
}

func TestDelayHeadersNeedTheirLevel(t *testing.T) {
	w := newHarnessAt(t, feature.WorkQueues-1)
	q := w.queue("q")
	w.do(scheduled("a", "a1"), scheduled("a", "a2"), cancellation("a"))
	w.releaseDue(10)
	w.is("queued", w.bodies(q), "cancel a1 a2")
}

func TestCancellationIsNeverStored(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")},
		PutExchange{Vhost: 1, Name: "e", Type: route.Direct, Arguments: encodeTable("alternate-exchange", "amq.fanout")},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "q"}, PutLimit{Vhost: 1, Name: "max-messages", Value: 0})
	p := withHeaders("e", "k", "body", "x-delay-cancel", "a", "x-delay", int32(5))
	w.is("published", w.one(p), Result{})
	w.is("in a transaction", w.one(&Transaction{Operations: []Command{p}}), Result{Parts: []Result{{}}})
	trace, _ := w.Trace(p, w.now)
	w.is("traced", trace.Exchanges[0].Outcome, TraceCancel)

	w.do(connectMQTT(firstOwner, 1, "c")...)
	retain := retainMQTT(firstOwner, 1, "t", "body")
	retain.Message.Properties = p.Properties
	w.is("retaining", w.one(retain), Result{})
	w.is("retained", stateOf(w.Machine).retained.Get(1, mqtt.FromKey(retain.Message.RoutingKey)) != nil, false)
}

func TestRefusedOrRepeatedPublishReplacesNothing(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	from := func(sequence uint64, p *Publish) *Publish {
		p.Producer, p.Sequence = []byte("p"), sequence
		return p
	}
	w.do(from(1, scheduled("a", "a1")), from(2, cancellation("a")), from(3, scheduled("a", "a2")))
	w.is("resent", w.one(from(1, scheduled("a", "a1"))), Result{Routed: 1, Duplicate: true})
	w.is("resent cancellation", w.one(from(2, cancellation("a"))), Result{Routed: 1, Duplicate: true})
	w.is("failed transaction", w.one(&Transaction{Operations: []Command{cancellation("a"), withHeaders("missing", "", "")}}).Code, NotFound)
	w.do(PutLimit{Vhost: 1, Name: "max-bytes", Value: 4})
	w.is("too large", w.one(scheduled("a", "large")).Code, QueueFull)
	w.releaseDue(10)
	w.is("queued", w.bodies(q), "a2")
}

func TestDeduplicationStopsAReplacementButNoCancellation(t *testing.T) {
	w := newTarget(t)
	w.queue("q")
	w.do(PutExchange{Vhost: 1, Name: "e", Type: route.Fanout, Arguments: encodeTable("x-deduplication-header", "d")},
		PutBinding{Vhost: 1, Source: "e", Destination: "q"})
	p := withHeaders("e", "", "m", "d", "1", "x-delay", int32(10), "x-delay-id", "a")
	w.do(p)
	w.is("replacing", w.one(p), Result{Routed: 1, Duplicate: true})
	w.is("cancelling", w.one(withHeaders("e", "", "", "d", "1", "x-delay-cancel", "a")), Result{Routed: 1})
	w.is("delayed, discarded", []uint64{w.Totals().Delayed, w.Totals().DelayedDiscarded}, []uint64{1, 1})
}

func TestDelayIDsInATransaction(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	r := w.one(&Transaction{Operations: []Command{scheduled("a", "a1"), scheduled("b", "b1"), scheduled("a", "a2"),
		cancellation("b"), cancellation("b")}})
	w.is("parts", r, Result{Parts: []Result{{Routed: 1}, {Routed: 1}, {Routed: 1}, {Routed: 1}, {}}})
	w.releaseDue(10)
	w.is("queued", w.bodies(q), "a2")
}

func TestNewDelayIDsBeyondALimitAreRefused(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.do(scheduled("a", "a1"))
	w.do(PutLimit{Vhost: 1, Name: "max-topology-bytes", Value: int64(w.VhostSize(1).TopologyBytes + 2*delayid.EntryBytes)})
	tx := func(operations ...Command) Code { return w.one(&Transaction{Operations: operations}).Code }
	w.is("two new IDs", tx(scheduled("a", "lost"), scheduled("b", "lost"), scheduled("c", "lost")), QueueFull)
	w.is("one new ID twice", tx(scheduled("b", "b1"), scheduled("b", "b2")), OK)
	if r := w.one(scheduled("c", "lost")); r.Code != QueueFull || !strings.Contains(r.Message, "max-topology-bytes") {
		t.Errorf("got %+v, want a refusal that names the limit", r)
	}
	w.is("replacing at the limit", w.one(scheduled("b", "b3")).Code, OK)
	w.is("without an ID", w.one(scheduled("", "plain")).Code, OK)
	w.releaseDue(10)
	w.is("queued", w.bodies(q), "a1 b3 plain")
}

func TestDelayIDFollowsAMessageThatWaitsForCapacity(t *testing.T) {
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")},
		scheduled("a", "a1"))
	w.releaseDue(10)
	w.is("cancelling", w.one(cancellation("a")), Result{Routed: 1})
	w.is("waiting", w.Totals().Waiting, uint64(0))
}

func TestDelayIDsEndWithTheirMessages(t *testing.T) {
	all := []Run{{From: 1, To: 300}}
	for name, command := range map[string]func(queue uint64) Command{
		"delete messages": func(queue uint64) Command { return DeleteMessages{Queue: queue, Runs: all} },
		"delete corrupt":  func(queue uint64) Command { return DeleteCorrupt{Queue: queue, Runs: all} },
		"delete exchange": func(uint64) Command { return DeleteExchange{Vhost: 1, Name: "e"} },
		"delete vhost":    func(uint64) Command { return DeleteVhost{Name: "/"} },
	} {
		w := newTarget(t)
		commands := []Command{delayedExchange("e", false)}
		for i := range 300 {
			commands = append(commands, withHeaders("e", "", "m", "x-delay", int32(10), "x-delay-id", int32(i)))
		}
		w.do(commands...)
		w.reload()
		w.is("before "+name, w.delayIDs(), 300)
		q, _ := w.DelayQueue(1, "e")
		w.do(command(q.Number))
		ids := &stateOf(w.Machine).delayIDs
		w.is("after "+name, []uint64{ids.Bytes(), ids.VhostBytes(1), ids.Sum(), uint64(w.NextRelease(1))}, []uint64{0, 0, 0, 0})
		w.is("discarded by "+name, w.Totals().DelayedDiscarded, uint64(300))
	}
}

func TestDelayIDsSurviveARestore(t *testing.T) {
	source, w := newTarget(t), newTarget(t)
	source.queue("q")
	source.do(scheduled("a", "a1"), scheduled("b", "b1"), scheduled("c", "c1"))
	w.restoreFrom(source, FinishRestore{})
	vhost, _ := w.Vhost("/")
	replacing, cancelling := scheduled("a", "a2"), cancellation("b")
	replacing.Vhost, cancelling.Vhost = vhost.Number, vhost.Number
	w.do(replacing, cancelling)
	w.reload()
	w.releaseDue(20)
	q, _ := w.Queue(vhost.Number, "q")
	w.is("queued", w.bodies(q.Number), "c1 a2")
	w.is("IDs", w.delayIDs(), 0)
}

func TestRestoreRefusesDelayIDsWithoutAMessage(t *testing.T) {
	for want, delayed := range map[string]bool{"no delayed message": true, "invalid IDs": false} {
		w, target := newTarget(t), newTarget(t)
		number := w.queue("q")
		w.do(scheduled("a", "a1"))
		if delayed {
			number = w.ScheduleQueues(number)[0].Number
		}
		commands := restoreCommands(w, exportOf(w, w.Machine)) // the reader would refuse a later export
		stateOf(w.Machine).delayIDs.Put(delayid.Scope{Vhost: 1}, delayid.Place{Queue: number, Sequence: 2}, delayid.ID{1}, 0)
		commands[1] = RestoreImage{Bytes: withState(w, commands[1].(RestoreImage).Bytes, stateOf(w.Machine).view().encode())}
		results := target.do(commands...)
		w.wantRefusal(results[len(results)-1], want)
	}
}

func TestAnnotationsCannotNameADelayedMessage(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	w.publish("q", "m")
	w.annotate(q, 1, "x-delay-cancel", "a", "x-delay-id", "a", "x-a", "1")
	w.is("headers", w.firstHeaders(q), "x-a=1")
}

func TestWatchReportsReplacementsAndCancellations(t *testing.T) {
	w := newTarget(t)
	w.queue("q")
	w.do(deliverAtPolicy("q", "eta"))
	var got []string
	w.SetWatch(&Watch{Term: w.term, Vhosts: map[uint64][]string{1: nil}, Report: func(_ uint64, steps []MessageStep) {
		for _, s := range steps {
			if s.Message == nil && s.Count > 0 {
				got = append(got, fmt.Sprint(s.Event, " ", s.Runs, ": ", s.Reason))
			}
			for _, o := range s.Outcomes {
				got = append(got, fmt.Sprint(o.Event, ": ", o.Reason))
			}
		}
	}})
	w.do(scheduled("a", ""), withHeaders("", "q", "", "eta", w.in(4), "x-delay-id", "a"), cancellation("a"), cancellation("a"))
	want := []string{"delayed: x-delay is 10 ms", "delayed: the time in header 'eta' is 5 ms ahead",
		"deleted [{1 1}]: a message with the same x-delay-id replaced it", "deleted: it cancels a delayed message",
		"deleted [{2 2}]: a publish with x-delay-cancel cancelled it", "unroutable: no delayed message matches its x-delay-cancel"}
	if !slices.Equal(got, want) {
		t.Errorf("got the steps %q, want %q", got, want)
	}
}

func TestReplacingOneIDNeedsFlatMemory(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	// The earlier message keeps the replaced ones from the front of the schedule.
	w.do(withHeaders("", "q", "earlier", "x-delay", int32(5)))
	batch := slices.Repeat([]Command{scheduled("a", "replaced")}, 1000)
	heapAfter := func(batches int) int64 {
		for range batches {
			w.do(batch...)
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heapAfter(10)
	if growth := heapAfter(scaled(200, 1000)) - before; growth > 1<<20 {
		t.Errorf("the heap grew by %d bytes, want at most 1 MiB", growth)
	} else {
		t.Logf("the heap grew by %d bytes", growth)
	}
	w.do(scheduled("a", "last"))
	w.releaseDue(10)
	w.is("queued", w.bodies(q), "earlier last")
}
