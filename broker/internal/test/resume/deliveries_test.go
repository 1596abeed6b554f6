package resume

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestDeliveriesKeepTheirTagsAndCredit(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		conn := c.connect()
		queues := []string{"plain", "limited", "prioritized", "grouped"}
		arguments := []amqp091.Map{nil, {"x-max-length": int32(100)}, {"x-max-priority": int32(3)}, {"x-group-key": "g"}}
		var channels []*amqptest.Channel
		for i, queue := range queues {
			ch := conn.Channel(uint16(i + 2))
			channels = append(channels, ch)
			queueOf(ch, queue, 7, arguments[i])
			subscribe(ch, queue, 3, "1", "2", "3")
			ch.Ack(2, false)
			ch.ExpectBodies("4")
		}
		c.failOver()
		c.pass(aWhile)
		for i, ch := range channels {
			ch.Quiet()
			ch.Ack(1, false)
			if d := ch.ExpectBodies("5")[0]; d.Tag != 5 || d.Consumer != queues[i] {
				t.Errorf("%s: got tag %d for consumer %q, want tag 5", queues[i], d.Tag, d.Consumer)
			}
			ch.Nack(3, false, true)
			if d := ch.ExpectBodies("3")[0]; !d.Redelivered {
				t.Errorf("%s: the requeued message is not flagged as redelivered", queues[i])
			}
			ch.Ack(6, true)
			ch.ExpectBodies("6", "7")
			ch.Ack(8, true)
			c.expectStored(queues[i], 0)
			ch.Quiet()
		}
	})
}

func TestDeliveriesSurviveRepeatedFailovers(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectTo(oldLeader)
		queueOf(ch, "q", 6, nil)
		subscribe(ch, "q", 2, "1", "2")
		for i, r := range []role{newLeader, third, oldLeader, third} {
			c.transferTo(r)
			c.awaitServing()
			ch.Ack(uint64(i+2), false)
			expectOnly(ch, numbered(i+3, i+3)...)
		}
		ch.Nack(1, false, true)
		expectOnly(ch, "1")
		c.expectStored("q", 2)
	})
}

func TestSharedPrefetchSurvives(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "a", 2, nil)
		queueOf(ch, "b", 5, amqp091.Map{"x-max-length": int32(10)})
		ch.Qos(3, true)
		ch.Consume("a", "a")
		ch.ExpectBodies("1", "2")
		ch.Consume("b", "b")
		ch.ExpectBodies("1")
		c.failOver()
		expectOnly(ch)
		ch.Ack(1, false)
		expectOnly(ch, "2")
		ch.Qos(5, true)
		expectOnly(ch, "3", "4")
	})
}

func TestPrefetchOfLaterConsumersSurvives(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "a", 5, nil)
		queueOf(ch, "b", 5, nil)
		subscribe(ch, "a", 1, "1")
		ch.Qos(2, false)
		c.failOver()
		expectOnly(ch)
		ch.Consume("b", "b")
		expectOnly(ch, "1", "2")
	})
}

func TestRequeuedMessagesKeepTheirPriority(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 3, amqp091.Map{"x-max-priority": int32(5)})
		ch.PutWith("", "q", "high", amqp091.Properties{Priority: 5})
		ch.ExpectDepth("q", 4)
		subscribe(ch, "q", 2, "high", "1")
		ch.PutWith("", "q", "middle", amqp091.Properties{Priority: 2})
		c.failOver()
		c.expectStored("q", 5)
		ch.Nack(2, true, true)
		expectOnly(ch, "high", "middle")
		ch.Ack(4, true)
		expectOnly(ch, "1", "2")
	})
}

func TestRetryDelaysSurvive(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		const delay = 2 * time.Second
		ch := c.connect()
		queueOf(ch, "q", 2, amqp091.Map{"x-queue-type": "quorum", "x-delayed-retry-type": "all",
			"x-delayed-retry-min": delay.Milliseconds()})
		subscribe(ch, "q", 2, "1", "2")
		first := time.Now()
		ch.Nack(1, false, true)
		c.failOver()
		second := time.Now()
		ch.Nack(2, false, true)
		for i, since := range []time.Time{first, second} {
			ch.ExpectBodies(numbered(i+1, i+1)...)
			if waited := time.Since(since); waited < delay-10*time.Millisecond || waited > delay+time.Second {
				t.Errorf("message %d came back after %v, want %v", i+1, waited, delay)
			}
		}
		expectOnly(ch)
	})
}

func TestFailoverDoesNotCountTowardsTheDeliveryLimit(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "dead", 0, nil)
		queueOf(ch, "q", 2, amqp091.Map{"x-queue-type": "quorum", "x-delivery-limit": int32(2),
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		subscribe(ch, "q", 2, "1", "2")
		ch.Nack(1, false, true)
		ch.ExpectBodies("1") // adopted with a delivery count of 1
		c.failOver()
		expectOnly(ch)
		ch.Nack(2, false, false)
		ch.Nack(3, false, true)
		ch.ExpectBodies("1")
		ch.Nack(4, false, true)
		ch.ExpectDepth("dead", 2)
		if got := ch.Drain("dead"); !slices.Equal(got, []string{"2", "1"}) {
			t.Errorf("got the dead letters %q", got)
		}
	})
}

func TestGetsSurvive(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		for i, arguments := range []amqp091.Map{nil, {"x-max-length": int32(10)}} {
			queueOf(ch, numbered(i, i)[0], 4, arguments)
			ch.MustGet(numbered(i, i)[0])
			ch.MustGet(numbered(i, i)[0])
		}
		c.failOver()
		for i, queue := range numbered(0, 1) {
			if d := ch.Get(queue, true); d.Text() != "3" || d.Left != 1 {
				t.Errorf("queue %s: got %q with %d left, want 3 with 1 left", queue, d.Text(), d.Left)
			}
			ch.Ack(uint64(2*i+1), false)
			ch.Nack(uint64(2*i+2), false, true)
			if got := ch.Drain(queue); !slices.Equal(got, []string{"2", "4"}) {
				t.Errorf("queue %s: got %q, want 2 and 4", queue, got)
			}
			c.expectStored(queue, 0)
		}
	})
}

func TestCancelledConsumerKeepsItsDeliveries(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 5, nil)
		ch.Qos(3, true)
		subscribe(ch, "q", 2, "1", "2")
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "q"})
		subscribe(ch, "q", 2, "3") // the same tag, and the rest of the shared prefetch count
		c.failOver()
		expectOnly(ch)
		ch.ExpectConsumers("q", 1)
		ch.Nack(1, false, true)
		expectOnly(ch, "1")
		ch.Ack(2, false) // returns no credit to the new consumer
		expectOnly(ch)
		ch.Ack(3, false)
		expectOnly(ch, "4")
	})
}

func TestAdoptedDeliveriesAreRequeuedWithTheirChannel(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		closed, recovered, cut, other := c.connect(), c.connect(), c.connect(), c.connectTo(newLeader)
		queueOf(other, "q", 4, nil)
		subscribe(closed, "q", 1, "1")
		recovered.MustGet("q")
		subscribe(cut, "q", 1, "3")
		c.failOver()
		subscribe(other, "q", 0, "4")
		closed.Leave()
		other.ExpectBodies("1")
		recovered.Call(&amqp091.BasicRecover{Requeue: true})
		other.ExpectBodies("2")
		cut.Cut()
		expectOnly(other, "3")
		other.ExpectConsumers("q", 1)
	})
}

func TestTransactionSettlesAdoptedDeliveries(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 4, nil)
		ch.Call(&amqp091.TxSelect{})
		subscribe(ch, "q", 2, "1", "2")
		ch.Ack(1, false)
		ch.Quiet()
		c.failOver()
		ch.Nack(2, false, true)
		expectOnly(ch)
		ch.Send(&amqp091.TxCommit{})
		expectInAnyOrder(ch, "", "2", "3") // commit-ok has no body
		c.expectStored("q", 3)
	})
}

func TestDeliveriesOfACrashedHolderAreRequeued(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		lost, ch := c.connectTo(oldLeader), c.connect()
		queueOf(ch, "q", 4, amqp091.Map{"x-max-length": int32(10)})
		subscribe(lost, "q", 2, "1", "2")
		subscribe(ch, "q", 1, "3")
		c.failOver()
		expectOnly(ch)
		ch.ExpectDepth("q", 3)
		ch.Ack(1, false)
		if d := expectOnly(ch, "1")[0]; !d.Redelivered {
			t.Error("the message is not flagged as redelivered")
		}
	})
}

func TestDeliveriesOfAPlainSessionAreRequeued(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 3, amqp091.Map{"x-max-length": int32(10)})
		s, err := c.leader().Broker().Open(broker.Client{User: "embedded"}, "/", idleReceiver{})
		c.check(err)
		defer s.Close()
		direct, err := s.Channel(1)
		c.check(err)
		_, err = direct.Get(t.Context(), "q", false, func(*broker.Delivery, uint64) {})
		c.check(err)
		subscribe(ch, "q", 3, "2", "3")
		c.failOver()
		expectOnly(ch, "1")
	})
}

// idleReceiver is the broker.Receiver of a session that has no consumers.
type idleReceiver struct{ broker.Receiver }

func (idleReceiver) Full() bool { return false }

func TestListingsShowAdoptedConsumers(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 5, singleActive)
		ch.Qos(2, false)
		for _, tag := range []string{"z", "a"} {
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", ConsumerTag: tag,
				Arguments: amqptest.Table(t, amqp091.Map{"x-priority": int32(3), "x-consumer-timeout": int32(60000)})})
			if tag == "z" {
				ch.ExpectBodies("1", "2")
			}
		}
		list := func() []broker.ConsumerRow {
			rows, err := c.leader().Broker().Consumers()
			c.check(err)
			return rows
		}
		before := list()
		c.failOver()
		if after := list(); len(after) != 2 || !reflect.DeepEqual(after, before) {
			t.Errorf("got the consumers\n%+v, want\n%+v", after, before)
		}
		if q := ch.Look("q"); q.MessageCount != 3 || q.ConsumerCount != 2 {
			t.Errorf("got %d ready messages and %d consumers, want 3 and 2", q.MessageCount, q.ConsumerCount)
		}
	})
}
