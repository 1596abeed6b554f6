package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// releaseDue advances the clock by ms and releases what is then due.
func (w *harness) releaseDue(ms int64) {
	w.Helper()
	w.now += ms
	for _, v := range w.Vhosts() {
		due, err := w.ReadDue(v.Number, w.now, 1000, 1<<20)
		must(w, err)
		for _, m := range due {
			w.do(&Release{Queue: m.Queue, Sequence: m.Sequence,
				Message: Publish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}})
		}
	}
}

// withHeaders returns a persistent message for an exchange and key.
func withHeaders(exchange, key, body string, headers ...any) *Publish {
	return &Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Properties: properties(encodeTable(headers...), 2), Body: []byte(body)}
}

func deliverAtPolicy(pattern, header string) PutPolicy {
	return PutPolicy{Vhost: 1, Name: pattern, Pattern: pattern, ApplyTo: "queues", Definition: encodeTable("deliver-at-header", header)}
}

// in returns the due time that is ms ahead.
func (w *harness) in(ms int64) string { return isoformat((w.now + ms) * 1000) }

// isoformat prints Unix µs as Celery prints eta.
func isoformat(micro int64) string {
	return time.UnixMicro(micro).UTC().Format("2006-01-02T15:04:05.000000+00:00")
}

func TestDeliverAtHeaderWaitsForRealTime(t *testing.T) {
	const offset = 1_800_000_000_000
	w := newTarget(t)
	q := w.queue("q")
	w.do(deliverAtPolicy("q", "eta"), ClockOffset{Offset: offset, Min: offset, Max: offset, First: true})
	eta := isoformat((offset+w.now+500)*1000 + 1)
	w.is("published", w.one(withHeaders("", "q", "later", "eta", eta)), Result{Routed: 1})
	for _, value := range []any{nil, "soon", isoformat((offset + w.now - 1) * 1000), w.now + 500} {
		w.do(withHeaders("", "q", "now", "eta", value))
	}
	w.reload()
	w.releaseDue(501)
	w.is("before the time", w.bodies(q), "now now now now")
	w.do(ClockOffset{Offset: offset - 2000, Min: offset - 2000, Max: offset - 2000})
	w.releaseDue(1)
	w.releaseDue(1999)
	w.is("after the wall clocks were turned back", w.bodies(q), "now now now now")
	w.releaseDue(1)
	w.is("at the time", w.bodies(q), "now now now now later")
}

func TestExchangeDelaysOnlyIfEveryQueueNamesTheHeader(t *testing.T) {
	w := newHarnessAt(t, feature.ScheduledJobs-1)
	w.do(deliverAtPolicy("^eta", "eta"), deliverAtPolicy("^due", "due"))
	for key, c := range map[string]struct {
		queues  []string
		delayed uint64
	}{"same": {[]string{"eta1", "eta2"}, 1}, "other": {[]string{"eta3", "due"}, 0}, "plain": {[]string{"eta4", "plain"}, 0}, "none": {}} {
		w.do(PutExchange{Vhost: 1, Name: key, Type: route.Fanout})
		for _, name := range c.queues {
			w.queue(name)
			w.do(PutBinding{Vhost: 1, Source: key, Destination: name})
		}
		p := withHeaders(key, "", "m", "eta", w.in(10), "due", w.in(10))
		trace, _ := w.Trace(p, w.now)
		w.is(key+": traced delay", []any{trace.Delay, trace.Exchanges[0].Delays}, []any{int64(c.delayed) * 11, c.delayed > 0})
		w.is(key+": copies in the estimate", w.cost(p).Copies, int64(max(len(c.queues)-1, 0)))
		w.do(p)
		w.is(key+": delayed", w.DelayedBy(1, key), c.delayed)
	}
	w.releaseDue(11)
	w.is("queued", w.Totals().Messages, uint64(6))
}

func TestDeliverAtHeaderAndDelayHeader(t *testing.T) {
	for name, c := range map[string]struct {
		byExchange      bool
		delay, received int32
		waits           int64
	}{
		"x-delay wins":           {delay: 5, received: -5, waits: 5},
		"x-delay is over":        {delay: -5, received: -5, waits: 101},
		"x-delay has no effect ": {byExchange: true, delay: 5, received: 5, waits: 101},
	} {
		w := newTarget(t)
		q, eta := w.queue("q"), w.in(100)
		w.do(deliverAtPolicy("q", "eta"), PutVhostSettings{Vhost: 1, Settings: VhostSettings{DelayByExchange: c.byExchange}},
			withHeaders("", "q", "m", "x-delay", c.delay, "eta", eta))
		w.releaseDue(c.waits - 1)
		w.is(name+": early", w.bodies(q), "")
		w.releaseDue(1)
		m, _, _ := w.Get(q, 1)
		if want := properties(encodeTable("x-delay", c.received, "eta", eta), 2); !bytes.Equal(m.Properties, want) {
			t.Errorf("%s: got the properties %q, want %q", name, m.Properties, want)
		}
	}
}

// A message is not its own duplicate when it is routed for the second time.
func TestDeliverAtHeaderPassesDeduplicationOnce(t *testing.T) {
	w := newHarnessAt(t, feature.ScheduledJobs-1)
	q := w.queue("q")
	w.do(deliverAtPolicy("q", "eta"), PutExchange{Vhost: 1, Name: "once", Type: route.Deduplicating, Arguments: encodeTable("x-cache-size", int32(9))},
		PutBinding{Vhost: 1, Source: "once", Destination: "q"})
	for _, body := range []string{"first", "second"} {
		w.is(body, w.one(withHeaders("once", "", body, "eta", w.in(10), "x-deduplication-header", "a")), Result{Routed: 1})
	}
	w.releaseDue(11)
	w.is("queued", w.bodies(q), "first")
}

func TestMovesIgnoreSchedulingHeaders(t *testing.T) {
	w := newTarget(t)
	from, to := w.queue("from"), w.queue("to")
	w.do(deliverAtPolicy("to", "eta"), withHeaders("", "to", "waiting", "x-delay", "9", "x-delay-id", "a"))
	w.publish("from", "moved")
	p := withHeaders("", "to", "moved", "eta", w.in(10), "x-delay-cancel", "a")
	w.do(&Move{Queue: from, Messages: []Moved{{Sequence: 1, Message: *p}}})
	w.releaseDue(9)
	w.is("queued", w.bodies(to), "moved waiting")
}

func TestDeleteIfEmptyKeepsAQueueWhoseMessagesAreNotDue(t *testing.T) {
	for level, deletes := range map[uint16]bool{LevelWorkQueues: true, feature.ScheduledJobs - 1: false} {
		w := newHarnessAt(t, level)
		q := w.queue("q")
		w.queue("other")
		w.do(deliverAtPolicy("q", "eta"), withHeaders("", "q", "later", "eta", isoformat((w.now+500)*1000)))
		w.is("another queue", w.one(DeleteQueue{Vhost: 1, Name: "other", IfEmpty: true}), Result{})
		r := w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true})
		if deletes { // as old logs replay
			w.is("below the level", r, Result{})
			continue
		}
		w.wantRefusal(r, "deliver-at-header")
		w.do(RaiseFeatureLevel{Level: feature.ScheduledJobs})
		w.wantRefusal(w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true}), "deliver-at-header")
		w.releaseDue(501)
		w.is("when it is due", w.bodies(q), "later")
		w.do(Purge{Queue: q})
		w.is("without delayed messages", w.one(DeleteQueue{Vhost: 1, Name: "q", IfEmpty: true}), Result{})
	}
}
