package follow

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const sampledParent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"

func FuzzTraceparent(f *testing.F) {
	for _, text := range []string{sampledParent, sampledParent + "-x", "01" + sampledParent[2:] + "-x", "ff" + sampledParent[2:],
		strings.ToUpper(sampledParent) + "\r\n", sampledParent[:53] + "02", sampledParent[:36] + "0000000000000000-01", "", "---"} {
		f.Add(text)
	}
	form := regexp.MustCompile(`(?s)^([[:xdigit:]]{2})-([[:xdigit:]]{32})-([[:xdigit:]]{16})-[[:xdigit:]]([[:xdigit:]])(-.*)?$`)
	f.Fuzz(func(t *testing.T, text string) {
		isSampled([]byte(text))
		for _, headers := range []amqp091.Map{{"traceparent": text}, {"traceparent": []byte(text)},
			{massTransitHeader: text}, {massTransitHeader: []byte(text)}} {
			headers["other-traceparent"] = sampledParent[:54] + "0"
			if isSampled(amqptest.Properties(t, amqp091.Properties{Headers: headers})) != parseTraceparent([]byte(text)).sampled {
				t.Errorf("isSampled is wrong for %q", headers)
			}
		}
		got, m := parseTraceparent([]byte(text)), form.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
		valid := m != nil && m[1] != "ff" && (m[1] != "00" || m[5] == "") && strings.Trim(m[2], "0") != "" && strings.Trim(m[3], "0") != ""
		if valid != (got != traceContext{}) ||
			valid && (fmt.Sprintf("%x%x", got.trace, got.parent) != m[2]+m[3] || got.sampled != strings.Contains("13579bdf", m[4])) {
			t.Errorf("%q gives %+v", text, got)
		}
	})
}

func TestValidTraceparentPrecedesMassTransitHeader(t *testing.T) {
	unsampled := "00-" + strings.Repeat("f", 32) + "-0123456789abcdef-00"
	for traceparent, used := range map[string]string{unsampled: unsampled, "invalid": sampledParent} {
		p := amqptest.Properties(t, amqp091.Properties{Headers: amqp091.Map{"traceparent": traceparent, "MT-Activity-Id": sampledParent}})
		if got, want := contextOf(p), parseTraceparent([]byte(used)); got != want || isSampled(p) != want.sampled {
			t.Errorf("with the traceparent %q: got %+v and sampled %v, want %+v", traceparent, got, isSampled(p), want)
		}
	}
}

func withParent(t *testing.T, text string) *fsm.Message {
	return &fsm.Message{Properties: amqptest.Properties(t, amqp091.Properties{Headers: amqp091.Map{"traceparent": text}})}
}

// stored returns the step of a publish to the queue that has its vhost's number.
func stored(m *fsm.Message, vhost, sequence uint64) fsm.MessageStep {
	return fsm.MessageStep{Event: fsm.MessagePublished, Vhost: fsm.VhostInfo{Number: vhost, Name: fmt.Sprint(vhost)}, Message: m,
		Outcomes: []fsm.MessageOutcome{{Event: fsm.MessageStored, Place: fsm.MessagePlace{Queue: vhost}, Sequence: sequence}}}
}

// stalledHub returns a Hub whose inbox of spans is never read.
func stalledHub(t *testing.T) *Hub {
	h := New(Env{SetWatch: func(*fsm.Watch) {}, ExportSpan: func(Span) {}, Dropped: new(atomic.Uint64)})
	h.Start(t.Context(), func(func()) {})
	return h
}

func TestUnwatchedMessagesAllocateNothing(t *testing.T) {
	m, client := withParent(t, sampledParent[:53]+"00"), &Client{}
	acked := []fsm.MessageStep{{Event: fsm.MessageAcknowledged, Runs: []fsm.Run{{From: 1, To: 9}}}}
	for _, h := range []*Hub{New(Env{}), stalledHub(t)} {
		if n := testing.AllocsPerRun(100, func() {
			h.Delivered(client, "", fsm.MessagePlace{}, m)
			h.Replied(client, client, "", &fsm.Message{}, "")
			h.applied(1, acked)
		}); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
}

func TestInboxKeepsNoMoreThanItsLimit(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	h, m, before := stalledHub(t), withParent(t, sampledParent), heap()
	const steps = 50_000
	for i := range uint64(steps) {
		m.Body = make([]byte, 1000)
		h.applied(1, []fsm.MessageStep{stored(m, 1, i+1)})
	}
	grown, a := heap()-before, h.take(h.spans)
	if grown > sharedBytes || a.lost == 0 || len(a.steps)+a.lost != steps || h.env.Dropped.Load() != uint64(a.lost) {
		t.Errorf("%d steps take %d bytes, and %d are lost", len(a.steps), grown, a.lost)
	}
	h.take(h.spans)
	if h.bytes != 0 {
		t.Errorf("%d bytes remain", h.bytes)
	}
}

func TestBusyVhostsShareTheRate(t *testing.T) {
	got := map[string]int{}
	b := newSpanBuilder(&Env{SpanRate: 90, Dropped: new(atomic.Uint64), ExportSpan: func(s Span) { got[s.Vhost]++ }})
	m, now, sequence := withParent(t, sampledParent), time.Now(), uint64(0)
	second := func(messages ...int) string {
		clear(got)
		now = now.Add(time.Second)
		for vhost, n := range messages {
			for range n {
				sequence++
				b.handle(&step{MessageStep: stored(m, uint64(vhost), sequence), time: now})
			}
		}
		return fmt.Sprint(got)
	}
	second(1000, 100, 2)
	if second(1000, 100, 2) != "map[0:30 1:30 2:2]" {
		t.Errorf("three vhosts got %v", got)
	}
	second(1000)
	if second(1000) != "map[0:90]" {
		t.Errorf("one vhost got %v", got)
	}
	m.Sequence = sequence
	b.handle(&step{MessageStep: fsm.MessageStep{Event: delivered, Message: m}, time: now.Add(time.Hour)})
	if b.table.get(fsm.MessagePlace{}, sequence) != nil {
		t.Error("a message that the rate excluded is followed from its delivery")
	}
}

func TestBacklogDisplacesOnlyItsOwnVhost(t *testing.T) {
	var all table
	other, forgotten := fsm.MessagePlace{Queue: 1}, 0
	for sequence := range uint64(100) {
		all.put(1, other, sequence+1, &entry{message: &message{}})
	}
	for i := range uint64(2 * maxFollowed) {
		all.put(2, fsm.MessagePlace{Queue: 2 + i/10}, i+1, &entry{message: &message{}})
		forgotten += all.shrink(1)
		if all.weight > maxFollowed {
			t.Fatalf("the table has %d entries", all.weight)
		}
	}
	if all.get(other, 1) == nil || all.weight+forgotten != 100+2*maxFollowed {
		t.Errorf("%d entries remain and %d are forgotten; the other vhost's is %v", all.weight, forgotten, all.get(other, 1))
	}
}

func TestSpanNamesOmitGeneratedQueueNames(t *testing.T) {
	for place, want := range map[fsm.MessagePlace]string{{Name: "orders"}: "wait orders", {Name: "amq.gen-x"}: "wait",
		{Name: "mqtt-subscription-aqos1"}: "wait", {Name: "spring.gen-x", Exclusive: true}: "wait"} {
		var got Span
		newSpanBuilder(&Env{ExportSpan: func(s Span) { got = s }}).finish(&step{MessageStep: fsm.MessageStep{Place: place}}, &entry{message: &message{}})
		if got.Name != want || got.Destination != place.Name {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestEndlessRetriesCountTowardsTheRate(t *testing.T) {
	for _, event := range []fsm.MessageEvent{delivered, fsm.MessageDeadLettered} {
		spans, m, place := 0, withParent(t, sampledParent), fsm.MessagePlace{Queue: 1}
		b := newSpanBuilder(&Env{SpanRate: 10, Dropped: new(atomic.Uint64), ExportSpan: func(Span) { spans++ }})
		m.Sequence = 1
		b.handle(&step{MessageStep: stored(m, 1, 1)})
		for i := range uint64(1000) {
			s := &step{MessageStep: stored(m, 1, i+2)}
			s.Event, s.Place, s.Runs = event, place, []fsm.Run{{From: i + 1, To: i + 1}}
			b.handle(s)
		}
		if spans < 10 || spans > 100 {
			t.Errorf("a message that is %s 1000 times gets %d spans", event, spans)
		}
	}
}

func TestDeletedQueueIsForgottenAfterItsDeadLetters(t *testing.T) {
	b := newSpanBuilder(&Env{Dropped: new(atomic.Uint64), ExportSpan: func(Span) {}})
	m, place, runs := withParent(t, sampledParent), fsm.MessagePlace{Queue: 1}, []fsm.Run{{From: 1, To: 1}}
	for _, s := range []fsm.MessageStep{stored(m, 1, 1), {Place: place, Runs: runs, Dying: true},
		{Place: place, Runs: runs, PlaceDeleted: true}, {Place: place, Runs: runs, Message: m}} {
		b.handle(&step{MessageStep: s})
	}
	if len(b.table.queues) != 0 {
		t.Errorf("the table has %v", b.table)
	}
}
