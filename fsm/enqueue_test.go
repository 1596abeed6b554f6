package fsm

import (
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func enqueueCommand(queue string, bodies ...string) *Enqueue {
	c := &Enqueue{Queue: queue}
	for _, body := range bodies {
		c.Messages = append(c.Messages, Publish{Vhost: 1, Exchange: "gone", RoutingKey: "key", Body: []byte(body)})
	}
	return c
}

func TestEnqueueKeepsTheRouteAndIgnoresRoutingHeaders(t *testing.T) {
	w, _ := newSettingsHarness(t)
	q, other := w.queue("q"), w.queue("other")
	c := enqueueCommand("q", "a", "b")
	c.Messages[0].Properties, _ = amqp091.AppendProperties(nil,
		&amqp091.Properties{Headers: amqp091.Map{"CC": []any{"other"}, "x-delay": 5000}})
	w.is("result", w.one(c), Result{Routed: 1, Messages: 2})
	w.reload()
	got, _, err := w.Read(q, 1, 10, 1<<20, nil)
	if err != nil || len(got) != 2 || got[0].ID == got[1].ID {
		t.Fatalf("got %+v, %v", got, err)
	}
	w.is("route", got[0].Exchange+" "+got[0].RoutingKey, "gone key")
	w.is("properties", got[0].Properties, c.Messages[0].Properties)
	w.is("other queue", w.bodies(other), "")
}

func TestEnqueueStopsAtAFullQueueAndDropsNothing(t *testing.T) {
	for _, overflow := range []string{"drop-head", "reject-publish", "reject-publish-dlx"} {
		w, _ := newSettingsHarness(t)
		arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"x-max-length-bytes": 5, "x-overflow": overflow,
			"x-dead-letter-exchange": "amq.fanout"})
		q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: arguments}).Queue
		r := w.one(enqueueCommand("q", "a", "bb", "ccc", "d"))
		w.is(overflow+" code", r.Code, QueueFull)
		w.is(overflow+" count", r.Messages, uint64(2))
		w.is(overflow+" contents", w.bodies(q), "a bb")
		w.is(overflow+" dead letters", len(w.observed.Dying), 0)
	}
}

func TestEnqueueRefusals(t *testing.T) {
	w, _ := newSettingsHarness(t)
	w.one(PutQueue{Vhost: 1, Name: "private", Exclusive: true, Owner: Session{Term: 1, Number: 1}})
	w.is("missing queue", w.one(enqueueCommand("missing", "a")).Code, NotFound)
	w.is("exclusive queue", w.one(enqueueCommand("private", "a")).Code, ResourceLocked)
}

func TestEnqueueConsumesItsUploadsWhateverTheResult(t *testing.T) {
	w, _ := newSettingsHarness(t)
	q, session := w.queue("q"), Session{Term: 1, Number: 1}
	for queue, want := range map[string]Code{"missing": NotFound, "q": OK} {
		w.one(&BodyPart{Session: session, Upload: 1, Total: 4, Bytes: []byte("body")})
		c := &Enqueue{Queue: queue, Messages: []Publish{{Vhost: 1, Session: session, Upload: 1}}}
		w.is("first use", w.one(c).Code, want)
		c.Queue = "q"
		w.is("second use", w.one(c).Code, PreconditionFailed)
	}
	w.is("contents", w.bodies(q), "body")
}
