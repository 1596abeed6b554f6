package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// workQueue is the queue "q" on a node at feature level LevelWorkQueues, in virtual time.
type workQueue struct {
	*testClient
	node     *testNode
	number   uint64
	channels uint32
}

func withWorkQueue(t *testing.T, c Config, arguments amqp091.Map, test func(q *workQueue)) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, c)
		q := &workQueue{testClient: a.connect(), node: a}
		for level := range uint16(fsm.LevelWorkQueues) {
			q.apply(fsm.RaiseFeatureLevel{Level: level + 1})
		}
		q.declare(Queue{Name: "q", Durable: true, Arguments: q.table(arguments)})
		info, _ := a.machine.Queue(1, "q")
		q.number = info.Number
		test(q)
	})
}

func (q *workQueue) table(m amqp091.Map) (fields []byte) {
	for name, value := range m {
		var err error
		fields, err = amqp091.AppendField(fields, name, value)
		check(q.t, err)
	}
	return fields
}

func (q *workQueue) apply(c fsm.Command) {
	q.t.Helper()
	_, err := q.session.leadership.system.Call(testContext(q.t), c)
	check(q.t, err)
}

func (q *workQueue) pause(paused bool) { q.apply(fsm.PauseQueue{Queue: q.number, Paused: paused}) }

func (q *workQueue) setPolicy(definition amqp091.Map) {
	q.t.Helper()
	_, err := q.session.PutPolicy(testContext(q.t),
		fsm.PutPolicy{Name: "p", Pattern: "^q$", ApplyTo: "queues", Definition: q.table(definition)})
	check(q.t, err)
}

// worker starts a consumer on a new channel. Its tag is the channel's number.
func (q *workQueue) worker(prefetch uint32) *Channel {
	q.channels++
	ch := q.channel(q.channels)
	ch.Qos(prefetch, false)
	q.consume(ch, Consumer{Queue: "q", Tag: fmt.Sprint(q.channels)})
	return ch
}

// flood publishes n messages with the header g.
func (q *workQueue) flood(g string, n int) {
	list := slices.Repeat([]Publication{{RoutingKey: "q", Properties: grouped(g), Body: []byte(g)}}, n)
	for batch := range slices.Chunk(list, 1000) {
		check(q.t, q.session.Publish(testContext(q.t), batch, CompleterFunc(func(fsm.Result) {})))
	}
	check(q.t, q.session.submissions.Wait(testContext(q.t)))
}

// advance lets virtual time pass, and waits until the node is idle.
func (q *workQueue) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// received returns the deliveries that arrive within a time.
func (q *workQueue) received(within time.Duration) (list []Delivery) {
	q.advance(within)
	for len(q.delivered) > 0 {
		list = append(list, <-q.delivered)
	}
	return list
}

// want compares the bodies of the deliveries that arrive soon, joined by commas.
func (q *workQueue) want(bodies string) []Delivery {
	q.t.Helper()
	list, got := q.received(50*time.Millisecond), []string(nil)
	for _, d := range list {
		got = append(got, string(d.Message.Body))
	}
	if strings.Join(got, ", ") != bodies {
		q.t.Fatalf("got deliveries %q, want %q", strings.Join(got, ", "), bodies)
	}
	return list
}

// get returns the body of an acknowledged get, or "".
func (q *workQueue) get() (body string) {
	q.t.Helper()
	q.channels++
	ch := q.channel(q.channels)
	defer ch.Close()
	_, err := ch.Get(testContext(q.t), "q", true, func(d *Delivery, _ uint64) { body = string(d.Message.Body) })
	check(q.t, err)
	return body
}

func (q *workQueue) wantReasons(state drain.State, causes ...drain.Cause) drain.Report {
	q.t.Helper()
	r, got := q.node.drainOf()(), []drain.Cause(nil)
	for _, reason := range r.Reasons {
		got = append(got, reason.Cause)
	}
	if r.State != state || !slices.Equal(got, causes) {
		q.t.Fatalf("got state %s with the reasons %v, want %s with %v", r.State, got, state, causes)
	}
	return r
}

// failOver starts another leadership, with a new client.
func (q *workQueue) failOver() {
	q.node.restartLeadership()
	q.testClient = q.node.connect()
}

// queueKinds holds the arguments that select each way of reading a queue.
var queueKinds = map[string]amqp091.Map{
	"plain": nil, "priorities": {"x-max-priority": int32(3)}, "length limit": {"x-max-length": int32(100_000)},
	"groups": {"x-group-key": "other"}, "single active": {"x-single-active-consumer": true},
}

func forEachQueueKind(t *testing.T, test func(q *workQueue)) {
	for name, arguments := range queueKinds {
		t.Run(name, func(t *testing.T) { withWorkQueue(t, Config{}, arguments, test) })
	}
}

func TestPauseStopsConsumersAndGets(t *testing.T) {
	forEachQueueKind(t, func(q *workQueue) {
		ch := q.worker(10)
		q.publish("q", "1")
		first := q.want("1")
		q.pause(true)
		q.publish("q", "2", "3")
		check(q.t, ch.SettleTag(fsm.Acknowledge, first[0].Tag, false))
		q.want("")
		if body := q.get(); body != "" {
			q.t.Errorf("got %q from a paused queue", body)
		}
		time.Sleep(time.Minute)
		q.wantReasons(drain.Waiting, drain.Paused)
		q.failOver()
		q.wantReasons(drain.Waiting, drain.Paused)
		q.worker(10)
		q.want("")
		q.pause(false)
		for _, d := range q.want("2, 3") {
			if d.Message.Redelivered {
				q.t.Errorf("message %s is flagged as redelivered", d.Message.Body)
			}
		}
	})
}

func TestPausedQueueKeepsItsLengthLimitAndDoesNotExpire(t *testing.T) {
	withWorkQueue(t, Config{}, amqp091.Map{"x-max-length": int32(2), "x-expires": int32(1000)}, func(q *workQueue) {
		ch := q.worker(0)
		q.pause(true)
		q.publish("q", "1", "2", "3", "4")
		ch.Close()
		time.Sleep(time.Minute)
		if info, _ := q.node.machine.QueueByNumber(q.number); info.Messages != 2 {
			q.t.Fatalf("got %d messages, want 2", info.Messages)
		}
		q.pause(false)
		time.Sleep(900 * time.Millisecond)
		if _, ok := q.node.machine.QueueByNumber(q.number); !ok {
			q.t.Fatal("the queue has expired before its whole period")
		}
		time.Sleep(2 * time.Second)
		if _, ok := q.node.machine.QueueByNumber(q.number); ok {
			q.t.Error("the resumed queue has not expired")
		}
	})
}

func TestDeliveriesAreEvenlySpaced(t *testing.T) {
	forEachQueueKind(t, func(q *workQueue) {
		q.node.latency.Store(int64(30 * time.Millisecond))
		q.setPolicy(amqp091.Map{"delivery-rate": "100/m"})
		q.worker(0)
		q.worker(50)
		time.Sleep(time.Minute) // saves no burst
		q.flood("a", 200)
		q.next("", "a")
		for i, last := 0, time.Now(); i < 20; i, last = i+1, time.Now() {
			q.next("", "a")
			if gap := time.Since(last); gap < 580*time.Millisecond || gap > 600*time.Millisecond {
				q.t.Fatalf("delivery %d followed after %v, want 600ms", i+2, gap)
			}
		}
		if body := q.get(); body != "" {
			q.t.Errorf("a get overtook the rate")
		}
		q.wantReasons(drain.Waiting, drain.RateLimit)
		q.failOver()
		q.worker(0)
		q.setPolicy(amqp091.Map{"delivery-rate": "10000/s"})
		flagged := slices.DeleteFunc(q.received(time.Second), func(d Delivery) bool { return !d.Message.Redelivered })
		if len(flagged) > 21+2 {
			q.t.Errorf("%d messages are flagged as redelivered, but only 21 were delivered", len(flagged))
		}
	})
}

func TestHighRatesAreReached(t *testing.T) {
	for _, definition := range []amqp091.Map{{"delivery-rate": "2000/s"},
		{"fair-key": "g", "delivery-rate-per-key": "1000/s"}} {
		withWorkQueue(t, Config{}, nil, func(q *workQueue) {
			q.node.latency.Store(int64(5 * time.Millisecond))
			q.setPolicy(definition)
			q.flood("a", 3000)
			q.flood("b", 3000)
			q.worker(0)
			if n := len(q.received(2 * time.Second)); n < 3900 || n > 4042 {
				q.t.Errorf("%v: got %d deliveries in 2 s, want 4000", definition, n)
			}
		})
	}
}

func TestMaxUnackedCountsAllConsumersAndGets(t *testing.T) {
	forEachQueueKind(t, func(q *workQueue) {
		q.setPolicy(amqp091.Map{"max-unacked": int64(3)})
		q.publish("q", "1", "2", "3", "4", "5", "6")
		getter := q.channel(100)
		_, err := getter.Get(testContext(q.t), "q", false, func(*Delivery, uint64) {})
		check(q.t, err)
		ch := q.worker(0)
		list := q.want("2, 3")
		if body := q.get(); body != "" {
			q.t.Errorf("got %q beyond the limit", body)
		}
		q.wantReasons(drain.Waiting, drain.UnackedLimit)
		check(q.t, ch.SettleTag(fsm.Return, list[0].Tag, false))
		q.want("2")
		q.setPolicy(amqp091.Map{"max-unacked": int64(2)})
		check(q.t, getter.SettleTag(fsm.Acknowledge, 0, true))
		q.want("")
		check(q.t, ch.SettleTag(fsm.Acknowledge, 0, true))
		q.want("4, 5")
		check(q.t, q.session.DeletePolicy(testContext(q.t), false, "p"))
		q.want("6")
	})
}

// Whatever the order of policies, pauses, purges and settlements, no message is delivered twice at
// once, no limit is exceeded, and every message arrives in the end.
func TestWorkQueueRulesChangeUnderLoad(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			arguments := []amqp091.Map{nil, nil, queueKinds["priorities"], queueKinds["single active"],
				queueKinds["groups"], {"x-delayed-retry-min": int32(20)}}[seed%6]
			withWorkQueue(t, Config{}, arguments, func(q *workQueue) { q.walk(random) })
		})
	}
}

func (q *workQueue) walk(random *rand.Rand) {
	policies := []amqp091.Map{{"fair-key": "g"}, {"fair-key": "routing-key"}, {"max-length": int64(100_000)},
		{"fair-key": "g", "max-unacked-per-key": int64(1)}, {"fair-key": "g", "delivery-rate-per-key": "50/s"},
		{"max-unacked": int64(3), "max-length": int64(100_000)}, {"max-unacked": int64(3), "fair-key": "g"},
		{"delivery-rate": "100/s", "max-length": int64(100_000)}, {"message-ttl": int64(1 << 30)}}
	q.node.latency.Store(random.Int64N(3) * int64(time.Millisecond))
	channels := map[string]*Channel{"1": q.worker(5), "2": q.worker(random.Uint32N(3))}
	held, acked, published := map[uint64]Delivery{}, map[uint64]bool{}, 0
	var policy amqp091.Map
	var since uint64 // the limits of the policy apply to the deliveries from this count on
	var count uint64
	receive := func(within time.Duration) {
		for _, d := range q.received(within) {
			sequence, sameKey := d.Message.Sequence, 0
			if _, ok := held[sequence]; ok || acked[sequence] {
				q.t.Fatalf("message %d arrived again under %v", sequence, policy)
			}
			held[sequence], count = d, count+1
			for _, other := range held {
				if string(other.Message.Body) == string(d.Message.Body) {
					sameKey++
				}
			}
			perKey := policy["max-unacked-per-key"] != nil && q.node.machine.DeliveryRules(q.number).FairKey != ""
			if count > since && (policy["max-unacked"] != nil && len(held) > 3 || perKey && sameKey > 1) {
				q.t.Fatalf("%d messages are unacknowledged, %d of one key, under %v", len(held), sameKey, policy)
			}
		}
	}
	settle := func(kind fsm.SettleKind, n int) {
		for sequence := uint64(1); sequence <= uint64(published) && n > 0; sequence++ {
			if d, ok := held[sequence]; ok {
				check(q.t, channels[d.ConsumerTag].SettleTag(kind, d.Tag, false))
				delete(held, sequence)
				acked[sequence], n = kind == fsm.Acknowledge, n-1
			}
		}
	}
	for range 150 {
		switch random.IntN(10) {
		case 0:
			policy = policies[random.IntN(len(policies))]
			q.setPolicy(policy)
			synctest.Wait() // a batch that has begun ends under the former policy
			since = count + uint64(len(q.delivered))
		case 1:
			q.pause(random.IntN(3) == 0)
		case 2, 3:
			settle(fsm.Acknowledge, 1+random.IntN(4))
		case 4:
			settle(fsm.Return, 1+random.IntN(2))
		case 5, 6:
			key := fmt.Sprint(random.IntN(4))
			properties := append(grouped(key), byte(random.IntN(3)))
			properties[0] |= 0x08 // has a priority
			list := slices.Repeat([]Publication{{RoutingKey: "q", Properties: properties, Body: []byte(key)}}, 1+random.IntN(4))
			check(q.t, q.session.Publish(testContext(q.t), list, nil))
			published += len(list)
		default:
			receive(time.Duration(random.IntN(3)) * time.Millisecond)
		}
	}
	q.pause(false)
	for receive(time.Second); len(held) > 0; receive(100 * time.Millisecond) {
		settle(fsm.Acknowledge, len(held))
	}
	if info, _ := q.node.machine.QueueByNumber(q.number); info.Messages > 0 {
		q.t.Fatalf("%d of %d messages remain under %v: %+v", info.Messages, published, policy, q.node.drainOf()())
	}
}
