package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

func TestDelayedMessageBelongsToItsQueue(t *testing.T) {
	w := newTarget(t)
	q := w.jobQueue("q", nil)
	eta := w.in(500)
	w.do(PutExchange{Vhost: 1, Name: "transient", Type: route.Fanout}, PutBinding{Vhost: 1, Source: "transient", Destination: "q"})
	p := withHeaders("transient", "", "m", "x-delay", int32(100), "eta", eta)
	trace, _ := w.Trace(p, w.now)
	w.is("the traced exchange delays it", trace.Exchanges[0].Delays, false)
	w.is("traced queues", trace.Queues, []TracedQueue{{"q", TraceEnqueued, true}})
	w.is("published", w.one(p), Result{Routed: 1})
	w.do(LeaderStarted{Leader: "n1", Cold: true}, DropTransient{Limit: 100})
	w.reload()
	w.releaseDue(99)
	w.is("early", w.scheduledBodies(q), "m")
	w.releaseDue(1)
	got, _, err := w.Read(q, 1, 9, 1<<20, nil)
	must(t, err)
	if len(got) != 1 {
		t.Fatalf("the queue has %d messages, want 1", len(got))
	}
	w.is("properties", got[0].Properties, properties(encodeTable("x-delay", int32(-100), "eta", eta), 2))
}

func TestDelayedMessageDoesNotReachALaterQueue(t *testing.T) {
	w := newTarget(t)
	w.is("without a queue", w.one(withHeaders("", "q", "m", "x-delay", "5")), Result{})
	w.queue("q")
	w.do(withHeaders("", "q", "m", "x-delay", "5"), DeleteQueue{Vhost: 1, Name: "q"})
	later := w.queue("q")
	w.releaseDue(5)
	w.is("the later queue", w.bodies(later), "")
	w.is("trash", w.trashed(), "q deleted: m")
}

func TestWholeMessageWaitsForADestinationThatCannotSchedule(t *testing.T) {
	for name, setup := range map[string]func(*harness){
		"a stream": func(w *harness) {
			w.do(streamNamed("s"), PutBinding{Vhost: 1, Source: mqtt.Exchange, Destination: "s", Key: "t"})
		},
		"an MQTT session": func(w *harness) { w.offlineSession() },
		"a delayed exchange": func(w *harness) {
			w.do(delayedExchange("later", true), PutBinding{Vhost: 1, Source: mqtt.Exchange, Kind: ToExchange, Destination: "later", Key: "t"})
		},
	} {
		w := newTarget(t)
		setup(w)
		q := w.queue("q")
		w.do(PutBinding{Vhost: 1, Source: mqtt.Exchange, Destination: "q", Key: "t"})
		p := withHeaders(mqtt.Exchange, "t", "m", "x-delay", "5")
		trace, _ := w.Trace(p, w.now)
		w.is(name+": the traced exchange delays it", trace.Exchanges[0].Delays, true)
		w.do(p)
		w.is(name+": delayed", w.Delayed(1), map[string]uint64{mqtt.Exchange: 1})
		w.is(name+": scheduled", w.scheduledBodies(q), "")
		w.releaseDue(5)
		w.is(name+": due", w.bodies(q), "m")
	}
}

func TestWaitingMessagesStayAtTheirExchange(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(feature.RoutedDelays - 1)...)
	q := w.queue("q")
	w.do(withHeaders("", "q", "old", "x-delay", "5"), withHeaders("", "q", "replaced", "x-delay", "5", "x-delay-id", "a"))
	w.do(RaiseFeatureLevel{Level: feature.RoutedDelays}, withHeaders("", "q", "new", "x-delay", "6", "x-delay-id", "a"))
	w.is("scheduled", w.scheduledBodies(q), "new")
	w.releaseDue(6)
	w.is("due", w.bodies(q), "old new")
}

func TestNewVhostsFollowRabbitMQDefaults(t *testing.T) {
	for level, want := range map[uint16]bool{feature.RoutedDelays - 1: false, feature.RoutedDelays: true} {
		w := newHarness(t)
		w.do(raiseTo(level)...)
		before := w.producerVhost("before")
		w.do(PutParameter{Name: RabbitMQDefaultsParameter, Value: "true"})
		w.is("an earlier vhost", w.VhostSettings(before).DelayByExchange, false)
		w.is("a new vhost", w.VhostSettings(w.producerVhost("new")).DelayByExchange, want)
	}
}

func TestJobThatIsDueAtOnceReplacesTheWaitingOne(t *testing.T) {
	for name, c := range map[string]struct {
		headers   []any
		scheduled string
	}{
		"a past time": {[]any{"eta", "1970-01-01T00:00:00Z"}, ""},
		"no delay":    {[]any{"x-delay", int32(0)}, ""},
		"a copied ID": {[]any{"x-delay", int32(-5), "x-delay-released", "1-0"}, "waiting"},
	} {
		w := newTarget(t)
		q := w.queue("q")
		if c.headers[0] == "eta" {
			w.do(deliverAtPolicy("q", "eta"))
		}
		w.do(withHeaders("", "q", "waiting", "x-delay", "9", "x-delay-id", "a"), withHeaders("", "q", "now", append(c.headers, "x-delay-id", "a")...))
		w.is(name, []string{w.bodies(q), w.scheduledBodies(q)}, []string{"now", c.scheduled})
	}
}

func TestMovedJobKeepsItsID(t *testing.T) {
	w := newTarget(t)
	q, to := w.jobQueue("q", nil), w.queue("to")
	job := w.jobWithID("", "q", "job", "a")
	w.do(job)
	w.do(&Move{Queue: w.ScheduleQueues(q)[0].Number, Messages: []Moved{{Sequence: 1, To: to, Message: *job}}})
	w.reload()
	w.is("moved", w.scheduledBodies(to), "job")
	w.do(cancellation("a"))
	w.is("cancelled", w.scheduledBodies(to), "")
}

func TestUnusableDueTimeIsRefusedOnlyWhereItApplies(t *testing.T) {
	w := newTarget(t)
	w.jobQueue("q", nil)
	w.queue("plain")
	w.reload()
	check := func(exchange, key string, headers ...any) Result {
		return w.CheckDueTime(withHeaders(exchange, key, "", headers...), w.now)
	}
	w.wantRefusal(check("amq.fanout", "", "eta", "Monday"), `header 'eta', the due time for queue 'q', must be a time such as`)
	w.wantRefusal(check("", "q", "eta", "2090-01-01T09:00Z"), "more than ten years ahead")
	w.is("a usable time", check("", "q", "eta", w.in(5)), Result{})
	w.is("another queue", check("", "plain", "eta", "Monday"), Result{})
	w.is("another header", check("", "q", "day", "Monday"), Result{})
	w.is("with x-delay", check("", "q", "eta", "Monday", "x-delay", "5"), Result{})
	w.do(DeleteQueue{Vhost: 1, Name: "q"})
	w.is("a queue has such a header", w.HasDueHeaders(), false)
}
