package management_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestTraceSelectsARequestAndItsReply(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.declare("tasks", nil)
		w.declare("replies", nil)
		w.root.Expect("GET", "/api/trace/%2F?correlation_id="+strings.Repeat("x", 256), "", 400, "at most 255 bytes")
		trace := w.follow(webtest.Root, "correlation_id=7")
		withHeader := w.follow(webtest.Root, "correlation_id=7&header=task")
		w.ch.PutWith("", "tasks", "", amqp091.Properties{CorrelationID: "7", Headers: amqp091.Map{"task": "add"}})
		w.ch.PutWith("", "tasks", "", amqp091.Properties{CorrelationID: "77", Headers: amqp091.Map{"task": "add"}})
		w.ch.PutWith("", "tasks", "", amqp091.Properties{MessageID: "7"})
		w.ch.Drain("tasks")
		w.ch.PutWith("", "replies", "", amqp091.Properties{CorrelationID: "7"})
		request := []string{"published", "stored tasks", "delivered tasks", "acknowledged tasks"}
		withHeader.expect(request...)
		for _, r := range trace.expect(append(request, "published", "stored replies")...) {
			if r.CorrelationID != "7" {
				w.t.Errorf("%s has the correlation ID %q, want 7", r.Event, r.CorrelationID)
			}
		}
	})
}

func TestTraceSaysWhenAQueueHasNoConsumer(t *testing.T) {
	inTracedWorld(t, func(w tracedWorld) {
		w.declare("q", nil)
		w.declare("log", amqp091.Map{"x-queue-type": "stream"})
		trace := w.follow(webtest.Root, "")
		w.put("q", nil)
		w.put("log", nil)
		records := trace.expect("published", "stored q: no consumer", "published", "stored log: no consumer")
		if queue, stream := records[1].Untracked, records[3].Untracked; queue || !stream {
			w.t.Errorf("untracked is %v in a queue and %v in a stream, want false and true", queue, stream)
		}
		w.ch.Consume("q", "worker")
		w.put("q", nil)
		if stored := trace.expect("delivered q", "published", "stored q", "delivered q")[2]; stored.Reason != "" {
			w.t.Errorf("with a consumer, the reason is %q", stored.Reason)
		}
	})
}
