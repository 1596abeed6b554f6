package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// jobQueue declares a queue with deliver-at-header=eta, and binds it to amq.fanout.
func (w *harness) jobQueue(name string, arguments []byte) uint64 {
	w.Helper()
	w.do(deliverAtPolicy("^"+name+"$", "eta"), PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: arguments},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: name})
	return w.queueNumber(name)
}

// job returns a message whose header eta is 100 ms ahead.
func (w *harness) job(exchange, key, body string) *Publish {
	return withHeaders(exchange, key, body, "eta", w.in(100))
}

func (w *harness) jobWithID(exchange, key, body, id string) *Publish {
	return withHeaders(exchange, key, body, "eta", w.in(100), "x-delay-id", id)
}

// scheduledBodies returns the bodies of a queue's scheduled messages.
func (w *harness) scheduledBodies(queue uint64) string {
	w.Helper()
	var all []string
	for _, part := range w.ScheduleQueues(queue) {
		all = append(all, strings.Fields(w.bodies(part.Number))...)
	}
	if info, _ := w.QueueByNumber(queue); info.Scheduled != uint64(len(all)) {
		w.Errorf("the queue counts %d scheduled messages, but has %q", info.Scheduled, all)
	}
	return strings.Join(all, " ")
}

func (w *harness) wantNack(r Result, text string) {
	w.Helper()
	if r.Code != QueueFull || !strings.Contains(r.Message, text) {
		w.Errorf("got %d %q, want QueueFull with %q", r.Code, r.Message, text)
	}
}

func carried(m Message) Publish {
	return Publish{Vhost: 1, Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
}

func TestScheduledJobsOutliveTheirRoute(t *testing.T) {
	binding := PutBinding{Vhost: 1, Source: "tasks", Destination: "q", Key: "old"}
	for name, change := range map[string][]Command{
		"a restart of all nodes": {LeaderStarted{Leader: "n1", Cold: true}, DropTransient{Limit: 100}},
		"a deleted exchange":     {DeleteExchange{Vhost: 1, Name: "tasks"}},
		"another binding":        {PutBinding{Vhost: 1, Source: "tasks", Destination: "q", Key: "new"}, DeleteBinding(binding)},
		"a deleted policy":       {DeletePolicy{Vhost: 1, Name: "^q$"}},
	} {
		w := newTarget(t)
		q := w.jobQueue("q", nil)
		w.do(PutExchange{Vhost: 1, Name: "tasks", Type: route.Direct}, binding, w.job("tasks", "old", "job"))
		w.do(change...)
		w.reload()
		w.wantRefusal(w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true}), "1 of its messages are scheduled")
		w.releaseDue(100)
		w.is(name+": early", w.bodies(q), "")
		w.releaseDue(1)
		w.is(name+": due", w.bodies(q), "job")
		w.is(name+": hidden queues", len(w.QueueNumbers()), 1)
	}
}

func TestEachQueueDecidesAboutItsCopy(t *testing.T) {
	w := newTarget(t)
	soon, late, plain := w.jobQueue("soon", nil), w.queue("late"), w.queue("plain")
	w.do(deliverAtPolicy("late", "due"), PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "late"},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "plain"})
	p := withHeaders("amq.fanout", "", "m", "eta", "1970-01-01T00:00:01.010", "due", w.in(20))
	trace, _ := w.Trace(p, w.now)
	w.is("traced queues", trace.Queues, []TracedQueue{{"late", TraceEnqueued, true}, {"plain", TraceEnqueued, false}, {"soon", TraceEnqueued, true}})
	w.is("published", w.one(p), Result{Routed: 3})
	w.is("delayed by the exchange", w.DelayedBy(1, "amq.fanout"), uint64(2))
	w.is("totals", w.VhostTotals(1), VhostTotals{Queues: 3, Exchanges: 8, Messages: 1, Delayed: 2})
	w.releaseDue(11)
	w.is("after 11 ms", []string{w.bodies(plain), w.bodies(soon), w.bodies(late)}, []string{"m", "m", ""})
	w.releaseDue(10)
	w.is("after 21 ms", w.bodies(late), "m")
	w.do(PutLimit{Vhost: 1, Name: "max-messages", Value: 5})
	w.wantNack(w.one(withHeaders("amq.fanout", "", "m", "eta", w.in(9), "due", w.in(9))), "max-messages")
}

func TestRemovalsIncludeScheduledJobs(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	fill := func() {
		w.do(w.job("", "q", "a"), w.jobWithID("amq.fanout", "", "b", "b"), withHeaders("", "q", "ready"))
	}
	fill()
	w.is("purged", w.one(Purge{Queue: q}), Result{Messages: 3})
	fill()
	w.is("deleted", w.one(DeleteQueue{Vhost: 1, Name: "q"}), Result{Messages: 3})
	w.is("IDs", w.delayIDs(), 0)
	w.is("queues", len(w.QueueNumbers()), 0)
	w.is("discarded", w.Totals().DelayedDiscarded, uint64(4))
}

func TestExpiresStartsAfterTheLastScheduledJob(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", encodeTable("x-expires", int32(50)))
	w.do(w.job("", "q", "job"))
	w.now += 60
	w.do(DeleteUnused{Queue: q, Since: w.now})
	w.is("deadline", w.Deadlines(q).Unused, int64(0))
	w.releaseDue(41)
	w.is("queued", w.bodies(q), "job")
	w.is("deadline afterwards", w.Deadlines(q).Unused, w.now+50)
}

func TestAutoDeleteQueueWithScheduledJobsWaitsForItsNextConsumer(t *testing.T) {
	for name, leave := range map[string]func(q uint64) Command{
		"the worker stops":              func(q uint64) Command { return ConsumerPresence{Queue: q} },
		"it is gone after a new leader": func(uint64) Command { return LeaderStarted{Leader: "n2"} },
	} {
		w := newTarget(t)
		w.do(deliverAtPolicy("^q$", "eta"), PutQueue{Vhost: 1, Name: "q", Durable: true, AutoDelete: true})
		q := w.queueNumber("q")
		w.do(ConsumerPresence{Queue: q, Present: true}, w.job("", "q", "job"), leave(q))
		w.releaseDue(101)
		w.is(name+": queued", w.bodies(q), "job")
		w.is(name+": abandoned", len(w.AbandonedQueues(w.now+1e6, 10)), 0)
		w.do(ConsumerPresence{Queue: q, Present: true}, ConsumerPresence{Queue: q})
		_, exists := w.QueueByNumber(q)
		w.is(name+": exists after its next consumer", exists, false)
	}
}

func TestMoveOfScheduledJobsStopsBeforeTheDestinationWouldDrop(t *testing.T) {
	for _, c := range []struct {
		arguments []byte
		evict     bool
		want      string
	}{
		{encodeTable("x-max-length", int32(3)), false, "a b"},
		{encodeTable("x-max-length-bytes", int32(2)), false, "a"},
		{encodeTable("x-message-ttl", int32(0)), false, ""},
		{encodeTable("x-max-length", int32(3)), true, "a b c"},
		{encodeTable("x-max-length", int32(1), "x-overflow", "reject-publish"), false, "a b c"}, // they wait when due
	} {
		w := newTarget(t)
		from, to := w.jobQueue("from", nil), w.jobQueue("to", c.arguments)
		w.do(withHeaders("", "to", "r"), w.job("", "from", "a"), w.job("", "from", "b"), w.job("", "from", "c"))
		move := &Move{Queue: w.ScheduleQueues(from)[0].Number, WithinLimits: !c.evict}
		for sequence := uint64(1); sequence <= 3; sequence++ {
			m, _, _ := w.Get(move.Queue, sequence)
			move.Messages = append(move.Messages, Moved{Sequence: sequence, To: to, Message: carried(m)})
		}
		w.do(move)
		w.is("moved", w.scheduledBodies(to), c.want)
		w.is("left", w.scheduledBodies(from), strings.TrimSpace(strings.TrimPrefix("a b c", c.want)))
	}
}

func TestQueueRulesApplyWhenAJobIsDue(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", encodeTable("x-max-length", int32(2), "x-overflow", "reject-publish", "x-message-ttl", int32(50)))
	w.publish("q", "1", "2")
	job := w.job("", "q", "c")
	w.is("published", w.one(w.job("amq.fanout", "", "a")), Result{Routed: 1})
	w.is("in a transaction", w.one(&Transaction{Operations: []Command{w.job("", "q", "b")}}).Code, OK)
	w.is("by a link", w.one(&PublishOrDefer{Transaction: Transaction{Operations: []Command{job}}}).Code, OK)
	w.is("without routing", w.one(&Enqueue{Queue: "q", Messages: []Publish{*w.job("", "q", "d")}}).Code, OK)
	w.releaseDue(101)
	w.is("next release while the queue is full", w.NextRelease(1), int64(0))
	for _, want := range []string{"a b", "c d"} {
		w.do(Settle{Queue: q, Runs: []Run{{From: 1, To: 99}}})
		w.is("next release", w.NextRelease(1), w.now)
		w.releaseDue(0)
		w.is("queued", w.bodies(q), want)
		w.is("expiry", w.Deadlines(q).Expiry, w.now+50)
	}
}

func TestScheduleTakesEarlyMessagesFromTheQueue(t *testing.T) {
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-delivery-limit", int32(1), "x-max-length", int32(9))}).Queue
	w.do(w.job("", "q", "requeued"), w.jobWithID("", "q", "claimed", "a"), withHeaders("", "q", "due", "eta", w.in(-1)),
		withHeaders("", "q", "delayed", "eta", w.in(100), "x-delay", int32(-5)))
	w.do(Settle{Queue: q, Kind: Return, Runs: []Run{{From: 1, To: 1}}}, Claim{Queue: q, Runs: []Run{{From: 2, To: 2}}},
		deliverAtPolicy("q", "eta"), PutLimit{Vhost: 1, Name: "max-messages", Value: 1})
	w.is("the dispatcher is told", w.observed.Limited, []uint64{q})
	queued, _, _ := w.Read(q, 1, 9, 1<<20, nil)
	for i, want := range []Result{{Messages: 1}, {Messages: 1, Routed: 1}, {}, {}} {
		m := &queued[i]
		c := &Schedule{Queue: q, Sequence: m.Sequence, Message: carried(*m)}
		w.is(string(m.Body)+": early", w.IsEarly(q, m, w.now), want.Messages == 1)
		w.is(string(m.Body), w.one(c), want)
		w.is(string(m.Body)+" again", w.one(c), Result{})
	}
	w.reload()
	w.is("cancelling", w.one(cancellation("a")), Result{})
	w.releaseDue(101)
	w.is("queued", w.bodies(q), "due delayed requeued! claimed")
	m, _, _ := w.Get(q, 5)
	w.is("attempts used", m.DeliveryCount, uint32(0))
}

func TestMovedAndRestoredJobsKeepTheirDueTime(t *testing.T) {
	w := newTarget(t)
	from, to := w.jobQueue("from", nil), w.queue("to")
	stream := w.one(PutQueue{Vhost: 1, Name: "s", Durable: true, Arguments: encodeTable("x-queue-type", "stream")}).Queue
	w.do(w.jobWithID("", "from", "moved", "a"))
	part := w.ScheduleQueues(from)[0].Number
	m, _, _ := w.Get(part, 1)
	move := func(to uint64) Result {
		return w.one(&Move{Queue: part, Messages: []Moved{{Sequence: 1, To: to, Message: carried(m)}}}).Parts[0]
	}
	restore := func(queue string) Result {
		return w.one(&EnqueueScheduled{Enqueue: Enqueue{Queue: queue, Messages: []Publish{*withHeaders("", "k", "restored")}},
			Due: []int64{w.now + 102}})
	}
	w.wantRefusal(move(stream), "cannot keep scheduled messages")
	w.wantRefusal(restore("s"), "cannot keep scheduled messages")
	w.wantRefusal(move(from), "already in queue")
	w.is("moved", move(to), Result{Routed: 1})
	w.is("restored", restore("to").Messages, uint64(1))
	w.is("scheduled", []string{w.scheduledBodies(from), w.scheduledBodies(to)}, []string{"", "moved restored"})
	for _, step := range []struct {
		ms   int64
		want string
	}{{100, ""}, {1, "moved"}, {1, "moved restored"}} {
		w.releaseDue(step.ms)
		w.is("queued", w.bodies(to), step.want)
	}
}

func TestIDsCoverEveryCopy(t *testing.T) {
	w := newTarget(t)
	a, b := w.jobQueue("a", nil), w.jobQueue("b", nil)
	w.do(w.jobWithID("amq.fanout", "k", "v1", "id"), DeleteBinding{Vhost: 1, Source: "amq.fanout", Destination: "b"})
	w.reload()
	w.do(w.jobWithID("amq.fanout", "k", "v2", "id"))
	w.is("replaced", []string{w.scheduledBodies(a), w.scheduledBodies(b)}, []string{"v2", ""})
	w.do(withHeaders("amq.fanout", "k", "v3", "x-delay", int32(9), "x-delay-id", "id"))
	w.is("replaced by a message with x-delay", w.scheduledBodies(a), "v3")
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "b"}, w.jobWithID("amq.fanout", "k", "v4", "id"),
		DeleteBinding{Vhost: 1, Source: "amq.fanout", Destination: "a"})
	w.is("cancelled", w.one(withHeaders("amq.fanout", "k", "", "x-delay-cancel", "id")), Result{Routed: 2})
	w.is("waiting", w.Totals().Waiting, uint64(0))
}

func TestCopiedIDReplacesNoOtherJob(t *testing.T) {
	for name, firstWaits := range map[string]bool{"eta": true, "x-delay": true, "eta in the past": false} {
		w := newTarget(t)
		q := w.jobQueue("q", nil)
		send := func(body string, waits bool, released []byte) {
			header, value := "eta", w.in(100)
			if name == "x-delay" {
				header, value = name, "100"
			} else if !waits {
				value = w.in(-1)
			}
			w.do(withHeaders("", "q", body, header, value, "x-delay-id", "id", delayid.ReleasedHeader, string(released)))
		}
		next := func(want string) (released []byte) {
			w.releaseDue(101)
			w.is(name, w.bodies(q), want)
			queued, _, _ := w.Read(q, 1, 1, 1<<20, nil)
			_, released, _ = table.Header(queued[0].Properties, delayid.ReleasedHeader)
			w.do(Settle{Queue: q, Runs: []Run{{From: 1, To: 99}}})
			return released
		}
		send("v1", firstWaits, nil)
		first := next("v1")
		send("v2", true, nil)
		send("retry", true, first)
		second := next("v2 retry")

		send("retry", true, first)
		w.reload()
		send("same-retry", true, first)
		send("other-retry", true, second)
		next("same-retry other-retry")

		send("retry", true, first)
		send("v3", true, nil)
		send("retry", true, second)
		w.is(name+": cancelled", w.one(cancellation("id")), Result{Routed: 1})
		next("retry")
	}
}

func TestIDsFollowTheMemoryBudget(t *testing.T) {
	w := newTarget(t)
	w.jobQueue("a", nil)
	w.jobQueue("b", nil)
	limit, needed := w.DelayIDLimit(4 * 3 * delayid.EntryBytes)
	w.is("needed", needed, true)
	w.do(limit, w.jobWithID("amq.fanout", "", "", "1"))
	w.reload()
	_, needed = w.DelayIDLimit(4 * 3 * delayid.EntryBytes)
	w.is("needed again", needed, false)
	w.wantNack(w.one(w.jobWithID("amq.fanout", "", "", "2")), "limit of 3")
	w.wantNack(w.one(&Transaction{Operations: []Command{w.jobWithID("", "a", "", "2"), w.jobWithID("", "a", "", "3")}}), "--memory")
	w.do(LimitDelayIDs{Max: 1})
	w.is("replacing", w.one(w.jobWithID("amq.fanout", "", "", "1")), Result{Routed: 2})
	w.is("without an ID", w.one(w.job("amq.fanout", "", "")), Result{Routed: 2})
	w.is("cancelling", w.one(withHeaders("amq.fanout", "", "", "x-delay-cancel", "1")), Result{Routed: 2})
}

func TestScheduleQueuesCountTowardsTheTopologyLimit(t *testing.T) {
	w := newTarget(t)
	w.jobQueue("q", nil)
	w.do(PutLimit{Vhost: 1, Name: "max-topology-bytes", Value: 1})
	for range 2 {
		w.is("the first exchange", w.one(w.job("", "q", "")), Result{Routed: 1})
	}
	w.wantNack(w.one(w.job("amq.fanout", "", "")), "max-topology-bytes")
	w.wantNack(w.one(&Transaction{Operations: []Command{w.job("amq.fanout", "", "")}}), "max-topology-bytes")
}

func TestFullScheduleQueueIsContinued(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	w.do(w.jobWithID("", "q", "first", "a"))
	w.do(slices.Repeat([]Command{withHeaders("", "q", "", "eta", w.in(999))}, MaxScheduledSequence-1)...)
	w.reload()
	w.do(w.job("", "q", "last"), w.jobWithID("", "q", "replaced", "a"))
	parts := w.ScheduleQueues(q)
	w.is("queues", len(parts), 2)
	w.is("the second", w.bodies(parts[1].Number), "last replaced")
	w.releaseDue(101)
	w.is("queued", w.bodies(q), "last replaced")
}

func TestBackupKeepsScheduledJobs(t *testing.T) {
	w := newHarnessAt(t, feature.ScheduledJobs-1)
	w.jobQueue("q", nil)
	w.do(w.jobWithID("", "q", "earlier", "0"), w.jobWithID("", "q", "replaced", "1"), RaiseFeatureLevel{Level: feature.ScheduledJobs})
	for id := 1; id <= 2; id++ {
		w.do(w.jobWithID("", "q", fmt.Sprint(id), fmt.Sprint(id)))
	}
	target := newTarget(t)
	target.do(LimitDelayIDs{Max: 7})
	target.restoreFrom(w, FinishRestore{})
	v, _ := target.Vhost("/")
	q, _ := target.Queue(v.Number, "q")
	cancel := cancellation("2")
	cancel.Vhost = v.Number
	w.is("cancelled", target.one(cancel), Result{Routed: 1})
	w.is("limit", stateOf(target.Machine).delayIDs.Capacity(), 7)
	target.releaseDue(1000)
	w.is("queued", target.bodies(q.Number), "earlier 1")
}

func TestPreviewCoversOnlyEarlierJobs(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	w.do(w.job("", "q", "listed"))
	info, _ := w.QueueByNumber(q)
	limit, _ := LimitToPreview(q, info.Preview())
	w.do(w.job("", "q", "newer"), w.job("amq.fanout", "", "elsewhere"))
	w.wantRefusal(w.one(limit(DeleteQueue{Vhost: 1, Name: "q"})), "2 of its messages arrived after the preview")
	w.is("purged", w.one(limit(Purge{Queue: q})), Result{Messages: 1, Routed: 2})
	w.is("scheduled", w.scheduledBodies(q), "newer elsewhere")
}

func TestOverdueJobsEvictNothingDuringTheHold(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", encodeTable("x-max-length", int32(1)))
	w.do(withHeaders("", "q", "ready"), w.job("", "q", "scheduled"), scheduled("a", "delayed"), RecordRecovery{ID: "r"})
	w.releaseDue(101)
	w.is("queued", w.bodies(q), "ready delayed scheduled")
}
