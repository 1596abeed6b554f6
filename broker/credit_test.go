package broker

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// declareLimited declares the queue "q" and returns its number.
func (w *testClient) declareLimited(arguments amqp091.Map) uint64 {
	table, err := amqp091.AppendMap(nil, arguments)
	check(w.t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: table})
	info, err := w.session.queue("q")
	check(w.t, err)
	return info.Number
}

// burst publishes n copies of a message to "q" and returns how many were accepted.
func (w *testClient) burst(n int, body []byte) (accepted int) {
	list := slices.Repeat([]Publication{{RoutingKey: "q", Body: body}}, n)
	check(w.t, w.session.Publish(testContext(w.t), list, CompleterFunc(func(r fsm.Result) {
		if r.Code == fsm.OK {
			accepted++
		}
	})))
	check(w.t, w.session.Settled(testContext(w.t)))
	return accepted
}

func TestLimitAppliesBehindAStalledConsumerWithoutPrefetch(t *testing.T) {
	const limit = 3
	for _, size := range []int{100, 256 << 10} {
		for _, overflow := range []string{"drop-head", "reject-publish"} {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{})
				w, s := a.connect(), a.connectSlow()
				number := w.declareLimited(amqp091.Map{"x-max-length": int64(limit), "x-overflow": overflow})
				s.consume(s.channel(1), Consumer{Queue: "q", AutoAck: true})
				bound, body := min(dispatch.UnboundedClaims, dispatch.UnboundedClaimBytes/size), make([]byte, size)
				for range 24 {
					w.burst(bound/16, body)
					synctest.Wait()
				}
				q, _ := a.machine.QueueByNumber(number)
				if q.Messages-q.Claimed != limit || int(q.Claimed) > bound+bound/16 {
					t.Fatalf("%s, %d bytes: %d messages, %d claimed", overflow, size, q.Messages, q.Claimed)
				}
				if found, err := w.channel(1).Get(testContext(t), "q", true, func(*Delivery, uint64) {}); !found {
					t.Errorf("get found nothing: %v", err)
				}
				go func() { _, _ = io.Copy(io.Discard, s.reads) }()
				eventually(t, "the queue is empty", func() bool { return a.machine.Occupancy(number).Messages == 0 })
			})
		}
	}
}

func TestPublishesAfterNewLimitReachConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		w.declare(Queue{Name: "q", Durable: true})
		w.consume(w.channel(1), Consumer{Queue: "q"})
		definition, err := amqp091.AppendMap(nil, amqp091.Map{"max-length": int64(0), "overflow": "reject-publish"})
		check(t, err)
		a.latency.Store(int64(time.Millisecond))
		// Occupy the log with an empty command, so that the policy and the publishes queue up
		// behind it.
		w.session.leadership.system.Post(fsm.MemberBoots{})
		synctest.Wait()
		go func() {
			if _, err := w.session.PutPolicy(testContext(t),
				fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "all", Definition: definition}); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		if n := w.burst(50, nil); n != 50 {
			t.Errorf("%d of 50 messages were accepted", n)
		}
	})
}

// TestClaimsFollowCredit runs random operations. Whenever the queue is idle, the claims in the
// replicated state must equal the unacknowledged deliveries plus the unused credit.
func TestClaimsFollowCredit(t *testing.T) {
	for seed := range uint64(48) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { walkLimitedQueue(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func walkLimitedQueue(t *testing.T, random *rand.Rand) {
	a := startNode(t, Config{})
	w := a.connect()
	w.session.leadership.system.Post(fsm.RaiseFeatureLevel{Level: uint16(random.IntN(2))})
	single := random.IntN(4) == 0
	arguments := amqp091.Map{"x-max-length": random.Int64N(12), "x-single-active-consumer": single,
		"x-overflow": []string{"drop-head", "reject-publish"}[random.IntN(2)]}
	for _, name := range []string{"x-max-priority", "x-delayed-retry-min"} {
		if random.IntN(2) == 0 {
			arguments[name] = int64(3)
		}
	}
	number := w.declareLimited(arguments)
	a.latency.Store(random.Int64N(2) * int64(time.Millisecond))
	// The encoded properties are: none (twice), priorities 1 and 2, a TTL of 0 without and with a
	// priority, and a TTL of 2 ms.
	properties := []string{"", "", "\x08\x00\x01", "\x08\x00\x02", "\x01\x00\x010", "\x09\x00\x02\x010",
		"\x01\x00\x012"}
	var channels []*Channel // open channels with one consumer each, oldest first
	for step := range uint32(400) {
		if len(channels) == 0 || len(channels) < 3 && random.IntN(10) == 0 {
			ch := w.channel(step + 1)
			ch.Qos(1+random.Uint32N(6), false)
			w.consume(ch, Consumer{Queue: "q", Tag: "c"})
			channels = append(channels, ch)
		}
		i := random.IntN(len(channels))
		switch ch := channels[i]; random.IntN(14) {
		case 0, 1, 2:
			check(t, ch.SettleTag(fsm.Acknowledge, 0, true))
		case 3:
			check(t, ch.SettleTag(fsm.Return, 0, true))
		case 4:
			ch.Qos(random.Uint32N(5), true)
		case 5:
			ch.Close()
			channels = slices.Delete(channels, i, i+1)
		case 6:
			_, err := ch.Get(testContext(t), "q", true, func(*Delivery, uint64) {})
			check(t, err)
		case 7:
			_, err := w.session.Purge(testContext(t), "q")
			check(t, err)
		case 8:
			time.Sleep(time.Millisecond)
		default:
			m := Publication{RoutingKey: "q", Properties: []byte(properties[random.IntN(len(properties))])}
			check(t, w.session.Publish(testContext(t), slices.Repeat([]Publication{m}, 1+random.IntN(5)), nil))
		}
		if step%20 != 0 {
			continue
		}
		time.Sleep(80 * time.Millisecond)
		synctest.Wait()
		held, credit := 0, 0
		for i, ch := range channels {
			held += ch.window.Used()
			free := int(ch.prefetch) - ch.window.Used()
			if ch.window.Limit() > 0 {
				free = max(0, min(free, int(ch.window.Limit())-ch.window.Used()))
			}
			if !single || i == 0 {
				credit += free
			}
		}
		q, _ := a.machine.QueueByNumber(number)
		awaited := a.machine.Occupancy(number).Awaited
		if int(q.Claimed) != held || int(awaited) != credit || credit > 0 && q.Messages > q.Claimed {
			t.Fatalf("step %d, %v: %d messages, %d claimed for %d held, %d awaited for a credit of %d",
				step, arguments, q.Messages, q.Claimed, held, awaited, credit)
		}
	}
}
