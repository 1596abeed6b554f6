package amqp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// entryPoint is the node that a test's clients connect to, in a cluster that runs in virtual time.
type entryPoint struct {
	cluster *testCluster
	node    *nodetest.Node
	leader  *broker.Broker
}

// onNodeAndFollower runs a test against a single node and against a follower of a three-node
// cluster.
func onNodeAndFollower(t *testing.T, test func(t *testing.T, e entryPoint)) {
	t.Parallel()
	t.Run("single node", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 1, nil)
			test(t, entryPoint{c, c.Leader(), c.Leader().Broker()})
		})
	})
	t.Run("follower", func(t *testing.T) {
		withCluster(t, nil, func(t *testing.T, c *testCluster) {
			test(t, entryPoint{c, c.Followers()[0], c.Leader().Broker()})
			c.AwaitConvergence()
		})
	})
}

func (e entryPoint) channel() *amqptest.Channel {
	_, ch := e.cluster.dial(e.node)
	return ch
}

func (e entryPoint) nativeChannel(t *testing.T) *client.Channel {
	c, err := client.Dial(t.Context(), []string{e.node.NativeAddr()}, client.WithDialer(e.cluster.Dialer("client")))
	noError(t, err)
	t.Cleanup(func() { _ = c.Close(t.Context()) })
	ch, err := c.Channel(t.Context())
	noError(t, err)
	return ch
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// limitedQueue is a queue with a length limit, and a connection that uses it.
type limitedQueue struct {
	entryPoint
	t         *testing.T
	name      string
	limit     int  // in messages
	refuses   bool // true for reject-publish modes, false for drop-head
	size      int  // body size in bytes
	consumer  *amqptest.Channel
	publisher *amqptest.Channel // confirm-mode channel on the consumer's connection
	published int
}

// forEachLimit runs a test for each overflow mode with three limits: zero messages, one message,
// and the bytes of two messages. The test declares the queue.
func forEachLimit(t *testing.T, test func(q *limitedQueue, limit amqp091.Map)) {
	const size = 8
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		for _, overflow := range []string{"drop-head", "reject-publish", "reject-publish-dlx"} {
			for n, limit := range []amqp091.Map{{"x-max-length": int64(0)}, {"x-max-length": int64(1)}, {"x-max-length-bytes": int64(2 * size)}} {
				q := e.limitedQueue(t, fmt.Sprint(overflow, "-", n), n, size)
				q.refuses = overflow != "drop-head"
				test(q, with(limit, amqp091.Map{"x-overflow": overflow}))
			}
		}
	})
}

func (e entryPoint) limitedQueue(t *testing.T, name string, limit, size int) *limitedQueue {
	t.Log("queue", name)
	q := &limitedQueue{entryPoint: e, t: t, name: name, limit: limit, size: size, refuses: true, consumer: e.channel()}
	q.publisher = q.consumer.Channel(2)
	q.publisher.Confirm()
	return q
}

func (q *limitedQueue) declare(arguments amqp091.Map) {
	q.consumer.Declare(&amqp091.QueueDeclare{Queue: q.name, Durable: true, Arguments: table(q.t, arguments)})
}

func (q *limitedQueue) consume(prefetch uint16, tag string) {
	q.consumer.Qos(prefetch, false)
	q.consumer.Consume(q.name, tag)
}

func (q *limitedQueue) body(i int) string {
	return fmt.Sprintf("%8d", i) + strings.Repeat(".", q.size-8)
}

// publish sends the given raw frames followed by n messages, all in one write. It returns how many
// of the messages were nacked.
func (q *limitedQueue) publish(frames []byte, n int) int {
	for i := range n {
		frames = q.publisher.Message(frames, &amqp091.BasicPublish{RoutingKey: []byte(q.name)}, nil, []byte(q.body(q.published+i)))
	}
	q.publisher.Raw(frames)
	refused, _ := q.publisher.Outcomes(uint64(q.published+1), uint64(q.published+n))
	q.published += n
	return len(refused)
}

// receive expects n consecutive messages.
func (q *limitedQueue) receive(first, n int) {
	q.t.Helper()
	for i := first; i < first+n; i++ {
		if got := q.consumer.Deliver().Text(); got != q.body(i) {
			q.t.Fatalf("got message %.8s, want %d", got, i)
		}
	}
}

// expectDelivered publishes n messages, all of which must reach the consumer.
func (q *limitedQueue) expectDelivered(n int) {
	q.t.Helper()
	if refused := q.publish(nil, n); refused != 0 {
		q.t.Fatalf("%d of %d messages were nacked", refused, n)
	}
	q.receive(q.published-n, n)
}

// expectCredit checks that the consumers can take exactly credit more deliveries. It sends the
// given raw frames and then more messages than the queue and its consumers can hold. The length
// limit must apply to the messages that are not delivered.
func (q *limitedQueue) expectCredit(frames []byte, credit int) {
	q.t.Helper()
	const excess = 5
	first, want := q.published, 0
	if q.refuses {
		want = excess
	}
	if refused := q.publish(frames, credit+q.limit+excess); refused != want {
		q.t.Fatalf("%d messages were nacked, want %d", refused, want)
	}
	q.receive(first, credit)
	if ready := len(q.publisher.Drain(q.name)); ready != q.limit {
		q.t.Fatalf("%d messages were ready, want %d", ready, q.limit)
	}
	q.consumer.Quiet()
}

func ackFrame(tag uint64, multiple bool) []byte {
	return (&amqp091.BasicAck{DeliveryTag: tag, Multiple: multiple}).AppendFrame(nil, 1)
}

func TestLimitSparesMessagesForAnIdleConsumer(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		q.consume(100, "c")
		q.expectDelivered(40)
		q.consumer.Ack(40, true)
		time.Sleep(time.Second)
		q.expectDelivered(100)
		q.expectCredit(nil, 0)
	})
}

func TestLimitSparesMessagesForALargePrefetch(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		q := e.limitedQueue(t, "q", 100, 8)
		q.declare(amqp091.Map{"x-queue-type": "quorum", "x-max-length": int64(100), "x-overflow": "reject-publish"})
		q.consume(2000, "c")
		q.expectDelivered(1900)
		q.expectCredit(nil, 100)
	})
}

func TestLimitCountsCreditFreedByEarlierAck(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		q.consume(20, "c")
		q.expectCredit(nil, 20)
		q.expectCredit(slices.Concat(ackFrame(1, false), ackFrame(2, false)), 2)
		q.expectCredit((&amqp091.BasicReject{DeliveryTag: 3}).AppendFrame(nil, 1), 1)
		q.expectCredit(ackFrame(0, true), 20)

		// When an ack lets the consumer take more messages, the queued ones are delivered first,
		// which makes room in the queue for new publishes.
		first := q.published
		if refused := q.publish(nil, q.limit) + q.publish(ackFrame(0, true), 20); refused != 0 {
			q.t.Fatalf("%d messages were nacked, want 0", refused)
		}
		q.receive(first, 20)
		q.publisher.ExpectDepth(q.name, uint32(q.limit))
	})
}

func TestLimitSparesMessagesForConsumersWithoutPrefetch(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		for _, noAck := range []bool{false, true} {
			q.consumer.ConsumeWith(&amqp091.BasicConsume{Queue: q.name, ConsumerTag: "c", NoAck: noAck})
			q.expectDelivered(2500)
			q.consumer.Call(&amqp091.BasicCancel{ConsumerTag: "c"})
			q.expectCredit(nil, 0)
		}
	})
}

func TestLimitAddsUpTheCreditOfConsumers(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		q.consume(30, "a")
		q.consume(5, "b")
		q.consume(1, "c")
		q.expectCredit(nil, 36)
		q.consumer.Qos(10, true) // one prefetch limit shared by the three consumers
		q.expectCredit(ackFrame(0, true), 10)
		q.consumer.Qos(17, true)
		q.expectCredit(nil, 7)
		q.consumer.Ack(0, true)
		q.consumer.Qos(12, true)

		// Deliveries from another queue also count against the channel's prefetch limit.
		other := q.consumer.Queue(q.name + "-other")
		q.consumer.Consume(other, "other")
		q.consumer.Put("", other, "m")
		q.consumer.ExpectBodies("m")
		q.expectCredit(nil, 11)
	})
}

func TestLimitCountsOnlyTheActiveConsumer(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(with(limit, amqp091.Map{"x-single-active-consumer": true}))
		q.consume(3, "a")
		q.consume(20, "b")
		q.expectCredit(nil, 3)
		q.consumer.Call(&amqp091.BasicCancel{ConsumerTag: "a"})
		q.expectCredit(nil, 20)
	})
}

func TestLimitByPolicyCountsExistingConsumers(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(nil)
		q.consume(1200, "c")
		q.expectDelivered(10)
		definition := amqp091.Map{}
		for key, value := range limit {
			definition[strings.TrimPrefix(key, "x-")] = value
		}
		s, err := q.leader.Operate(broker.Client{}, "/")
		noError(q.t, err)
		defer s.Close()
		_, err = s.PutPolicy(q.t.Context(), fsm.PutPolicy{Name: "p", Pattern: q.name, ApplyTo: "queues", Definition: table(q.t, definition)})
		noError(q.t, err)
		q.expectCredit(nil, 1190)
		q.consumer.Ack(0, true)
		q.consumer.Quiet()
		noError(q.t, s.DeletePolicy(q.t.Context(), false, "p"))
		q.expectDelivered(100)
	})
}

func TestLimitCountsCreditForTransactions(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		const prefetch = 1100
		q.declare(limit)
		q.consume(prefetch, "c")
		tx := q.channel()
		tx.Call(&amqp091.TxSelect{})
		var frames []byte
		for i := range prefetch {
			frames = tx.Message(frames, &amqp091.BasicPublish{RoutingKey: []byte(q.name)}, nil, []byte(q.body(i)))
		}
		tx.Raw(frames)
		tx.Call(&amqp091.TxCommit{})
		q.receive(0, prefetch)
		q.consumer.Call(&amqp091.TxSelect{})
		q.expectCredit(ackFrame(7, true), 0)
		q.consumer.Call(&amqp091.TxCommit{})
		q.expectCredit(nil, 7)
	})
}

func TestLimitCountsCreditBehindAFullSocket(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		for _, overflow := range []string{"drop-head", "reject-publish"} {
			q := e.limitedQueue(t, overflow, 1, 100_000)
			q.refuses, q.consumer = overflow != "drop-head", e.channel()
			q.declare(amqp091.Map{"x-max-length": int64(1), "x-overflow": overflow})
			q.consume(80, "c")
			q.expectCredit(nil, 80)
		}
	})
}

func TestLimitCountsTheCreditOfNativeConsumers(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		const prefetch = 1100
		t, ctx := q.t, q.t.Context()
		q.declare(limit)
		ch := q.nativeChannel(t)
		noError(t, ch.Qos(ctx, prefetch, false))
		consumer, err := ch.Consume(ctx, q.name, client.ConsumeOptions{})
		noError(t, err)
		for _, n := range []int{40, prefetch} {
			confirms := make([]*client.Confirm, n)
			for i := range confirms {
				confirms[i], err = ch.PublishAsync(ctx, "", q.name, client.Message{Body: []byte(q.body(i))})
				noError(t, err)
			}
			for i, confirm := range confirms {
				_, err := confirm.Wait(ctx)
				noError(t, err)
				select {
				case d := <-consumer.Deliveries():
					if string(d.Body) != q.body(i) {
						t.Fatalf("got message %s, want %d", d.Body, i)
					}
					if n < prefetch {
						noError(t, d.Ack(ctx))
					}
				case <-time.After(amqptest.Patience):
					t.Fatalf("message %d was not delivered", i)
				}
			}
		}
		q.expectCredit(nil, 0)
	})
}

func TestLimitCountsOnlyTheUnclaimedPartOfATransaction(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		const prefetch = 10
		q.declare(limit)
		q.consume(prefetch, "c")
		tx := q.channel()
		begin := func(n int) {
			tx.Call(&amqp091.TxSelect{})
			for i := range n {
				tx.Put("", q.name, q.body(i))
			}
		}
		if q.refuses {
			begin(prefetch + q.limit + 1)
			tx.Refused(&amqp091.TxCommit{}, amqp091.PreconditionFailed, "partial tx completion: nothing was published: "+
				"QUEUE_FULL - queue '"+q.name+"' in vhost '/' does not have capacity for the transaction's messages")
		}
		begin(prefetch + q.limit)
		tx.Call(&amqp091.TxCommit{})
		q.receive(0, prefetch)
		tx.ExpectDepth(q.name, uint32(q.limit))
	})
}

func TestLimitSparesRequeuedMessagesForAnIdleConsumer(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		q.consume(10, "leaves")
		q.expectDelivered(10)
		leaves := q.consumer
		q.consumer = q.channel()
		q.consume(15, "stays")
		leaves.Leave()
		q.receive(0, 10)
		q.expectCredit(nil, 5)
	})
}

func TestLimitSparesMessagesRequeuedAtFullPrefetch(t *testing.T) {
	forEachLimit(t, func(q *limitedQueue, limit amqp091.Map) {
		q.declare(limit)
		q.consume(100, "c")
		q.expectDelivered(100)
		q.consumer.Send(&amqp091.BasicNack{Multiple: true, Requeue: true})
		q.receive(0, 100)
		q.expectCredit(nil, 0)
	})
}
