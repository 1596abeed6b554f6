package broker

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const slowBodyBytes = 16 << 10

// slowQueue is a queue far below its length limit, with a consumer that has no prefetch count and
// reads only when the test does.
type slowQueue struct {
	*testNode
	publisher *testClient
	consumer  *slowClient
	channel   *Channel
	number    uint64
}

func startSlowQueue(t *testing.T, arguments amqp091.Map) *slowQueue {
	a := startNode(t, Config{})
	q := &slowQueue{testNode: a, publisher: a.connect(), consumer: a.connectSlow()}
	arguments["x-max-length"] = int64(1_000_000)
	q.number = q.publisher.declareLimited(arguments)
	q.channel = q.consumer.channel(1)
	q.consumer.consume(q.channel, Consumer{Queue: "q"})
	return q
}

// publish sends n messages whose bodies start with their priority.
func (q *slowQueue) publish(n int, priority byte) {
	m := Publication{RoutingKey: "q", Properties: []byte{8, 0, priority}, Body: make([]byte, slowBodyBytes)}
	m.Body[0] = priority
	check(q.t, q.publisher.session.Publish(testContext(q.t), slices.Repeat([]Publication{m}, n), nil))
	time.Sleep(100 * time.Millisecond)
}

// read returns the priorities of the next n deliveries.
func (q *slowQueue) read(n int) (priorities []byte) {
	body := make([]byte, slowBodyBytes)
	for range n {
		_, err := io.ReadFull(q.consumer.reads, body)
		check(q.t, err)
		priorities = append(priorities, body[0])
		time.Sleep(time.Millisecond)
	}
	return priorities
}

func (q *slowQueue) undelivered() uint64 {
	info, _ := q.machine.QueueByNumber(q.number)
	return info.Messages - q.broker.Stats().Deliveries
}

func TestPurgeRemovesTheBacklogOfASlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startSlowQueue(t, amqp091.Map{})
		q.publish(500, 0)
		want := q.undelivered()
		n, err := q.publisher.session.Purge(testContext(t), "q")
		check(t, err)
		if n != want || q.undelivered() != 0 {
			t.Errorf("purged %d of %d messages", n, want)
		}
		q.publish(1, 1)
		if got := q.read(500 - int(want) + 1); got[len(got)-1] != 1 {
			t.Error("a message from before the purge was delivered")
		}
	})
}

func TestMessagesExpireBehindASlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startSlowQueue(t, amqp091.Map{"x-message-ttl": int64(1000)})
		q.publish(500, 0)
		time.Sleep(20 * time.Second)
		if n := q.undelivered(); n != 0 {
			t.Errorf("%d expired messages are left", n)
		}
	})
}

func TestRequeueKeepsPriorityOrderForASlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startSlowQueue(t, amqp091.Map{"x-max-priority": int64(3)})
		q.publish(200, 2)
		q.publish(500, 1)
		check(t, q.channel.SettleTag(fsm.Return, 1, false))
		time.Sleep(100 * time.Millisecond)
		if got := q.read(701); slices.Index(got, 1) != 201 {
			t.Errorf("low priority starts at %d, want 201; the last has priority %d", slices.Index(got, 1), got[700])
		}
	})
}

func TestHighPriorityOvertakesTheBacklogOfASlowConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startSlowQueue(t, amqp091.Map{"x-max-priority": int64(3)})
		q.publish(1500, 1)
		q.publish(1, 2)
		want := int(q.broker.Stats().Deliveries)
		if at := slices.Index(q.read(1501), 2); at != want {
			t.Errorf("the high-priority message came at %d, want %d", at, want)
		}
	})
}

func TestBacklogOfASlowConsumerIsReportedAsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startSlowQueue(t, amqp091.Map{})
		q.publish(500, 0)
		state, err := q.publisher.session.QueueExists(testContext(t), "q")
		check(t, err)
		rows, err := q.publisher.session.Queues(testContext(t), "q")
		check(t, err)
		if want, listed := q.undelivered(), rows[0].Messages-rows[0].Held; want == 0 ||
			state.Ready != want || listed != want {
			t.Errorf("declare reports %d ready messages and the list %d, want %d", state.Ready, listed, want)
		}
	})
}
