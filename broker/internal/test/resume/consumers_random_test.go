package resume

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var consumerSeeds = flag.Uint64("consumer-seeds", 1, "runs of TestRandomConsumers for each kind of queue")

// Consumers on two nodes acknowledge, requeue, cancel and close at random, while the leadership
// moves. The node without clients crashes when it leads, and loses what is in flight.
func TestRandomConsumers(t *testing.T) {
	for name, arguments := range map[string]amqp091.Map{
		"limited priorities": {"x-max-length": int32(10000), "x-max-priority": int32(2)},
		"groups":             {"x-group-key": "g"},
		"single active":      singleActive,
		"retry delay":        {"x-queue-type": "quorum", "x-delivery-limit": int32(1000), "x-delayed-retry-type": "all", "x-delayed-retry-min": int32(20)},
	} {
		for seed := range *consumerSeeds {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				onCluster(t, func(t *testing.T, c *testCluster) { newWorkers(c, seed, arguments).run() })
			})
		}
	}
}

// workers is the clients' view of one queue.
type workers struct {
	*testCluster
	rand    *rand.Rand
	grouped bool
	list    []*worker
	holders map[string]*worker // by body; nil while the message is in the queue; absent once acknowledged
	last    int                // number of the last message published
}

type worker struct {
	*amqptest.Channel
	held    []heldMessage
	lastTag uint64
	closing bool
}

type heldMessage struct {
	tag  uint64
	body string // starts with the group's key
}

const workerPrefetch = 4

func newWorkers(c *testCluster, seed uint64, arguments amqp091.Map) *workers {
	ws := &workers{testCluster: c, rand: rand.New(rand.NewPCG(seed, 0)), grouped: arguments["x-group-key"] != nil,
		holders: map[string]*worker{}}
	for _, r := range []role{newLeader, third, newLeader, third} {
		w := &worker{Channel: c.connectTo(r)}
		queueOf(w.Channel, "q", 0, arguments)
		w.Qos(workerPrefetch, true)
		w.Consume("q", "c")
		ws.list = append(ws.list, w)
	}
	return ws
}

func (ws *workers) run() {
	spare, publisher := ws.nodes[oldLeader], ws.connectTo(third)
	work := func(steps int) {
		for range steps {
			ws.last++
			group := string(rune('a' + ws.rand.IntN(6)))
			body := fmt.Sprint(group, ws.last)
			ws.holders[body] = nil
			publisher.PutWith("", "q", body, amqp091.Properties{Priority: uint8(ws.rand.IntN(3)), Headers: amqp091.Map{"g": group}})
			ws.step(true)
		}
	}
	for range 6 {
		work(20)
		if ws.nodes[oldLeader] != spare {
			ws.transferTo(role(1 + ws.rand.IntN(2)))
			work(10)
		} else {
			follower := role(1 + ws.rand.IntN(2))
			if ws.rand.IntN(2) == 0 {
				ws.cut(oldLeader, follower)
			} else {
				ws.cut(follower, oldLeader)
			}
			work(ws.rand.IntN(10))
			ws.Crash(spare, 0)
			ws.Net.Heal()
			work(20)
		}
		ws.awaitHealthy()
	}
	ws.await("all messages", func() bool { ws.step(false); return len(ws.holders) == 0 })
	ws.expectStored("q", 0)
	ws.step(false)
	publisher.ExpectConsumers("q", uint32(len(ws.list)))
}

// step lets each worker read its events and act once. Without disturb, workers only acknowledge.
func (ws *workers) step(disturb bool) {
	for _, w := range ws.list {
		for e := w.NextWithin(1, time.Millisecond); e != nil; e = w.NextWithin(1, time.Millisecond) {
			ws.receive(w, e)
		}
		switch action := ws.rand.IntN(30); {
		case w.closing:
		case disturb && action == 0:
			w.closing = true
			w.Send(&amqp091.ChannelClose{ReplyCode: 200})
			for _, m := range w.held {
				ws.holders[m.body] = nil
			}
			w.held = nil
		case disturb && action == 1:
			w.Send(&amqp091.BasicCancel{ConsumerTag: "c"}, &amqp091.BasicConsume{Queue: "q", ConsumerTag: "c"})
		case len(w.held) > 0 && action < 22:
			at := ws.rand.IntN(len(w.held))
			m := w.held[at]
			if w.held = slices.Delete(w.held, at, at+1); disturb && action < 9 {
				w.Nack(m.tag, false, true)
				ws.holders[m.body] = nil
			} else {
				w.Ack(m.tag, false)
				delete(ws.holders, m.body)
			}
		}
	}
}

func (ws *workers) receive(w *worker, e *amqptest.Event) {
	switch m := e.Method.(type) {
	case *amqp091.ChannelCloseOk:
		w.closing, w.lastTag = false, 0
		w.Send(&amqp091.ChannelOpen{}, &amqp091.BasicQos{PrefetchCount: workerPrefetch, Global: true},
			&amqp091.BasicConsume{Queue: "q", ConsumerTag: "c"})
	case *amqp091.ChannelOpenOk, *amqp091.BasicQosOk, *amqp091.BasicConsumeOk, *amqp091.BasicCancelOk:
	case *amqp091.BasicDeliver:
		if !w.closing {
			ws.deliver(w, heldMessage{m.DeliveryTag, string(e.Body)})
		}
	default:
		ws.t.Fatalf("got %s", amqptest.Describe(m))
	}
}

func (ws *workers) deliver(w *worker, m heldMessage) {
	switch holder, live := ws.holders[m.body]; {
	case !live:
		ws.t.Fatalf("message %s was delivered after its acknowledgement", m.body)
	case holder != nil:
		ws.t.Fatalf("message %s was delivered while a consumer held it", m.body)
	case m.tag != w.lastTag+1:
		ws.t.Fatalf("got tag %d after %d", m.tag, w.lastTag)
	case len(w.held) == workerPrefetch:
		ws.t.Fatalf("message %s exceeds the prefetch count", m.body)
	}
	for body, holder := range ws.holders {
		if ws.grouped && body[0] == m.body[0] && holder != nil && holder != w {
			ws.t.Fatalf("message %s was delivered while another consumer held %s", m.body, body)
		}
	}
	ws.holders[m.body], w.held, w.lastTag = w, append(w.held, m), m.tag
}
