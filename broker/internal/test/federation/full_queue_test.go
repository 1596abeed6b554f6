package federation_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// subscribeSmall binds a queue that is full at five messages to the exchange "fed".
func (s *site) subscribeSmall(queue, key string) {
	s.api.Must("PUT", "/api/policies/"+s.vhost+"/"+queue,
		`{"pattern": "^`+queue+`$", "definition": {"max-length": 5, "overflow": "reject-publish"}}`)
	s.ch.Bind(s.ch.Queue(queue), s.ch.Exchange("fed", "topic"), key, nil)
}

// expectInOrder consumes a queue, which must get exactly these messages.
func (s *site) expectInOrder(queue string, want ...string) {
	s.t.Helper()
	ch := s.channel()
	ch.Qos(3, false)
	ch.Consume(queue, "")
	for _, body := range want {
		ch.Ack(ch.ExpectBodies(body)[0].Tag, false)
	}
	ch.Close()
	advance(2 * time.Second)
	if more := s.ch.Drain(queue); len(more) > 0 {
		s.t.Errorf("%s also received %.20q", queue, more)
	}
}

func (s *site) link() (l struct {
	ID      string
	Pending int
}) {
	_ = json.Unmarshal(s.list("federation-links")[0], &l)
	return l
}

func (s *site) restartLink(query string) {
	s.api.Must("DELETE", "/api/federation-links/vhost/"+s.vhost+"/"+s.link().ID+"/-/restart"+query, "")
}

func (s *site) awaitProblem(text string, present bool) {
	s.t.Helper()
	s.Await(fmt.Sprint("problem ", text, ": ", present), func() bool {
		return strings.Contains(s.api.Do("GET", "/v1/problems", "").Body, text) == present
	})
}

func TestFullQueueDoesNotStopOthers(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.subscribe("orders")
		down.subscribeSmall("audit", "audit")
		down.federate(up)
		up.publish("fed", "audit", numbers(0, 6)...)
		up.publish("fed", "orders", numbers(0, 200)...)
		down.expect(numbers(0, 200)...)
		down.awaitLinks(`queue \"audit\" is full`)
		down.awaitProblem(`queue \"audit\" is full`, true)
		down.expectInOrder("audit", numbers(0, 6)...)
		down.awaitLinks(`"blocked_status":"running"`)
		down.awaitLinks(`"pending":0`)
		down.awaitProblem("audit", false)
	})
}

func TestFullQueuesShareMessagesBeyondThePrefetchCount(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.subscribe("#")
		for _, queue := range []string{"first", "second", "deleted"} {
			down.subscribeSmall(queue, "#")
		}
		down.federate(up, `"prefetch-count": 4`)
		bodies := slices.Concat(numbers(0, 30), []string{strings.Repeat("large", 300_000)}, numbers(30, 60))
		up.publish("fed", "", bodies...)
		down.expect(bodies...)
		down.expectInOrder("second", bodies...)
		down.ch.Call(&amqp091.QueueDelete{Queue: "deleted"})
		down.expectInOrder("first", bodies...)
		down.awaitLinks(`"pending":0`)
		down.restartLink("")
		down.expect()
	})
}

func TestInterruptionsDuplicateNothingBesideAFullQueue(t *testing.T) {
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				up, down := w.site("up"), w.site("down")
				down.subscribe("#")
				down.subscribeSmall("audit", "#")
				down.federate(up, `"queue-type": "`+kind+`"`)
				cut := func() { w.cut(false) }
				change := func() { down.federate(up, `"queue-type": "`+kind+`", "prefetch-count": 7`) }
				var all []string
				for n, interrupt := range []func(){cut, func() { down.restartLink("") }, cut, down.restartLeader, cut, change, cut} {
					bodies := append(numbers(10*n, 10*n+10), "same", "same")
					all = append(all, bodies...)
					up.publish("fed", "", bodies...)
					down.expect(bodies...)
					interrupt()
					down.awaitLinks(`queue \"audit\" is full`)
				}
				down.expectInOrder("audit", all...)
				down.awaitLinks(`"pending":0`)
				down.expect()
			})
		})
	}
}

// A redelivery need not repeat an earlier message with the same contents, which the upstream may
// have dropped.
func TestIdenticalRedeliveryPassesAFullQueue(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const queue = "federation: fed -> down"
		up, down := w.site("up"), w.site("down")
		down.subscribe("#")
		down.subscribeSmall("audit", "#")
		down.federate(up)
		first := append(numbers(0, 5), "tick")
		up.publish("fed", "", first...)
		down.expect(first...)
		w.cut(true)
		advance(time.Second)
		up.ch.Call(&amqp091.QueuePurge{Queue: queue})
		up.publish("fed", "", "tick")
		inFlight := up.channel()
		inFlight.Consume(queue, "")
		inFlight.ExpectBodies("tick")
		inFlight.Close()
		w.cut(false)
		down.expect("tick")
		down.expectInOrder("audit", append(first, "tick")...)
	})
}

func TestFullQueueLosesNothingAtTheUpstreamsDeliveryLimit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		up.api.Must("PUT", "/api/policies/v/limit", `{"pattern": "", "definition": {"delivery-limit": 1}}`)
		down.subscribe("#")
		down.subscribeSmall("audit", "#")
		down.federate(up, `"queue-type": "quorum"`)
		up.publish("fed", "", numbers(0, 40)...)
		for range 7 {
			advance(time.Second)
			w.cut(false)
		}
		down.expectInOrder("audit", numbers(0, 40)...)
		down.expect(numbers(0, 40)...)
	})
}

func TestMessagesForAFullQueueAreBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		down := w.site("down")
		up := down.withVhost("other")
		down.subscribe("#")
		down.subscribeSmall("audit", "#")
		down.federate(up, `"prefetch-count": 2`)
		bodies := append(numbers(0, 10), "last")
		for i := 5; i < 10; i++ {
			bodies[i] += strings.Repeat("x", 4<<20)
		}
		up.publish("fed", "", bodies...)
		down.awaitLinks(`refuses messages, because queue \"audit\" is full`)
		down.expect(bodies[:5+4]...)
		down.expectInOrder("audit", bodies...)
		down.expect(bodies[5+4:]...)
	})
}

func TestFullQueueIsNamedBelowFeatureLevel16(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		down := w.site("down", func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(15)) })
		up := down.withVhost("other")
		down.subscribe("#")
		down.subscribeSmall("audit", "#")
		down.federate(up)
		up.publish("fed", "", numbers(0, 10)...)
		down.awaitProblem("audit", true)
		down.expectInOrder("audit", numbers(0, 10)...)
		down.expect(numbers(0, 10)...)
	})
}

func TestQueueThatJoinsAFullOneReceivesMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribeSmall("audit", "audit")
		down.federate(up)
		up.publish("fed", "audit", numbers(0, 30)...)
		down.awaitLinks(`queue \"audit\" is full`)
		down.subscribe("orders")
		up.awaitBindings("audit", "orders")
		up.publish("fed", "orders", "first")
		down.expect("first")

		down.restartLeader()
		up.publish("fed", "orders", "second")
		down.expectInOrder("out", "second")
		down.expectInOrder("audit", numbers(0, 30)...)
	})
}
