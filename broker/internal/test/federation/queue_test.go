package federation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// expectReady checks the queue "fed" after its links have had time to take messages.
func (s *site) expectReady(want uint32) {
	s.t.Helper()
	advance(2 * time.Second)
	if got := s.ch.Look("fed").MessageCount; got != want {
		s.t.Errorf("%s has %d ready messages, want %d", s.name, got, want)
	}
}

func TestQueueLinkTakesOnlyWhatConsumersAccept(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.ch.Queue("fed")
		down.federate(up)
		up.publish("", "fed", numbers(0, 100)...)
		down.publish("", "fed", "local")
		up.expectReady(100)

		consumer := down.channel()
		consumer.Qos(10, false)
		consumer.Consume("fed", "c")
		consumer.ExpectBodies(append([]string{"local"}, numbers(0, 9)...)...)
		up.expectReady(91)
		up.ch.ExpectConsumers("fed", 0)
		consumer.Ack(10, true)
		for _, body := range numbers(9, 100) {
			consumer.Ack(consumer.ExpectBodies(body)[0].Tag, false)
		}

		own := up.channel()
		own.Qos(5, false)
		own.Consume("fed", "")
		up.publish("", "fed", numbers(0, 6)...)
		own.ExpectBodies(numbers(0, 5)...)
		consumer.ExpectBodies("5")

		consumer.Call(&amqp091.BasicCancel{ConsumerTag: "c"})
		advance(10 * time.Millisecond)
		up.publish("", "fed", "stays")
		up.expectReady(1)
	})
}

func TestMessageMovesBetweenFederatedQueues(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a, b := w.site("a"), w.site("b")
		a.ch.Bind(a.ch.Queue("fed"), "amq.direct", "k", nil)
		a.federate(b)
		b.federate(a)
		a.ch.PutWith("amq.direct", "k", "m", amqp091.Properties{Headers: amqp091.Map{"CC": []any{"cc"}}})
		var got string
		for _, s := range []*site{b, a, b} {
			consumer := s.channel()
			consumer.Consume("fed", "")
			d := consumer.Deliver()
			headers, _ := d.Headers().Map()
			got = fmt.Sprintf("%q %s %v", d.Exchange, d.Key, headers)
			consumer.Close()
			s.expectReady(1) // a link's consumer is no reason to take messages
		}
		const want = `"" fed map[x-original-cc:[cc] x-original-exchange:amq.direct x-original-routing-key:k x-received-from:[` +
			"map[queue:fed redelivered:true uri:amqp://n1.a visit-count:2] map[queue:fed redelivered:true uri:amqp://n1.b visit-count:1]]]"
		if got != want {
			t.Errorf("got %s", got)
		}
	})
}

func TestKindsOfUpstreamQueues(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.ch.Qos(2, false)
		down.ch.Consume(down.ch.Queue("fed"), "")
		for _, q := range []*amqp091.QueueDeclare{
			{Queue: "auto-delete", Durable: true, AutoDelete: true},
			{Queue: "no-requeue", Durable: true, Arguments: amqptest.Table(t, amqp091.Map{"x-queue-type": "quorum", "x-delivery-limit": 0})},
		} {
			up.ch.Declare(q)
			up.publish("", q.Queue, numbers(0, 6)...)
			down.federate(up, `"queue": "`+q.Queue+`"`)
			for _, body := range numbers(0, 6) {
				advance(time.Second)
				down.ch.Ack(down.ch.ExpectBodies(body)[0].Tag, false)
			}
		}
		up.api.Must("PUT", "/api/queues/"+up.vhost+"/log", `{"durable": true, "arguments": {"x-queue-type": "stream"}}`)
		down.setUpstream(up.name, up, `"queue": "log"`)
		down.awaitLinks("is a stream")
	})
}

// Messages that are reserved for a consumer count towards the limit again if it leaves without them.
func TestQueueLinkRequestsNoMoreThanADroppingQueueHolds(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		down := w.site("down")
		up := down.withVhost("other")
		down.ch.Declare(&amqp091.QueueDeclare{Queue: "fed", Durable: true, Arguments: amqptest.Table(t, amqp091.Map{"x-max-length": 10})})
		up.ch.Queue("fed")
		down.ch.Qos(200, false)
		down.ch.Consume("fed", "")
		down.federate(up)
		up.publish("", "fed", numbers(0, 100)...)
		down.ch.ExpectBodies(numbers(0, 100)...)
		advance(2 * time.Second)
		up.api.Expect("GET", "/api/consumers/other", "", 200, `"prefetch_count":10,`)
	})
}

func TestInterruptedQueueLinkUsesNoAttemptAndNoBackoff(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		const deliveryLimit = 2
		up.ch.Declare(&amqp091.QueueDeclare{Queue: "fed", Durable: true, Arguments: amqptest.Table(t,
			amqp091.Map{"x-delivery-limit": deliveryLimit, "x-delayed-retry-min": time.Hour.Milliseconds()})})
		up.publish("", "fed", numbers(0, 5)...)
		down.ch.Qos(10, false)
		down.ch.Consume(down.ch.Queue("fed"), "")
		down.api.Must("PUT", "/api/vhost-limits/v/max-bytes", `{"value": 1}`) // the link waits after one message
		for range deliveryLimit + 1 {
			down.federate(up)
			advance(2 * time.Second)
			if ready := up.ch.Look("fed").MessageCount; ready >= 4 {
				t.Fatalf("%d messages are ready, so the link has prefetched none", ready)
			}
			down.api.Must("DELETE", down.upstreamPath(up.name), "")
			up.expectReady(4)
		}
		down.api.Must("DELETE", "/api/vhost-limits/v/max-bytes", "")
		down.federate(up)
		down.ch.ExpectBodies(numbers(0, 5)...)
	})
}

// Each upstream queue differs in an argument, so the upstream's refusal repeats its name.
func TestUpstreamQueueIsRecognizedWhateverItsName(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.ch.Qos(2, false)
		down.ch.Consume(down.ch.Queue("fed"), "")
		for _, c := range []struct {
			name      string
			arguments amqp091.Map
		}{
			{"inequivalent arg 'x-queue-type' current is 'stream'", amqp091.Map{"x-max-length": 10}},
			{"the current is 'stream'", amqp091.Map{"x-queue-type": "quorum"}},
			{"inequivalent arg 'durable'", amqp091.Map{"x-max-length": 10}},
		} {
			up.ch.Declare(&amqp091.QueueDeclare{Queue: c.name, Durable: true, Arguments: amqptest.Table(t, c.arguments)})
			down.federate(up, `"queue": "`+c.name+`"`)
			advance(2 * time.Second)
			up.ch.ExpectConsumers(c.name, 1) // a link that polls has none
		}
	})
}
