package resume

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestHeldMessagesSurviveAPurge(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 5, nil)
		subscribe(ch, "q", 2, "1", "2")
		c.failOver()
		if n := other.Call(&amqp091.QueuePurge{Queue: "q"}).(*amqp091.QueuePurgeOk).MessageCount; n != 3 {
			t.Errorf("purged %d messages, want 3", n)
		}
		ch.Nack(2, true, true)
		expectOnly(ch, "1", "2")
	})
}

func TestHeldMessagesDoNotExpire(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "dead", 0, nil)
		queueOf(ch, "q", 3, amqp091.Map{"x-message-ttl": int32(200), "x-dead-letter-exchange": "",
			"x-dead-letter-routing-key": "dead"})
		subscribe(ch, "q", 2, "1", "2")
		ch.ExpectDepth("dead", 1)
		c.failOver()
		ch.Nothing(1500 * time.Millisecond)
		c.expectStored("q", 2)
		ch.Ack(1, false)
		ch.Nack(2, false, true)
		c.expectStored("q", 0)
		ch.ExpectDepth("dead", 2)
		if got := ch.Drain("dead"); !slices.Equal(got, []string{"3", "2"}) {
			t.Errorf("got the dead letters %q, want 3 and 2", got)
		}
	})
}

func TestHeldMessagesAreNotDropped(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 2, amqp091.Map{"x-max-length": int32(2)})
		subscribe(ch, "q", 2, "1", "2")
		other.Fill("q", "3", "4")
		c.failOver()
		other.Fill("q", "5")
		c.expectStored("q", 4)
		ch.Nack(1, false, true)
		expectOnly(ch, "1")
		ch.Ack(3, true)
		expectOnly(ch, "4", "5")
	})
}

func TestWaitingConsumerStillExemptsMessagesFromTheLimit(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "full", 0, amqp091.Map{"x-max-length": int32(0)})
		queueOf(ch, "now", 0, amqp091.Map{"x-message-ttl": int32(0)})
		subscribe(ch, "full", 3)
		subscribe(ch, "now", 3)
		c.failOver()
		other.Fill("full", numbered(1, 5)...)
		expectOnly(ch, "1", "2", "3")
		other.Fill("now", "4")
		expectOnly(ch, "4")
	})
}

func TestClaimsOfACrashedHolderAreReleased(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		lost, ch := c.connectTo(oldLeader), c.connect()
		queueOf(ch, "q", 2, amqp091.Map{"x-max-length": int32(2)})
		subscribe(lost, "q", 2, "1", "2")
		ch.Fill("q", "3")
		c.failOver()
		c.expectStored("q", 2)
		if got := ch.Drain("q"); !slices.Equal(got, []string{"2", "3"}) {
			t.Errorf("got %q, want 2 and 3", got)
		}
	})
}

func TestTemporaryQueuesLastAsLongAsTheirClients(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		ch.Declare(&amqp091.QueueDeclare{Queue: "exclusive", Exclusive: true})
		ch.Declare(&amqp091.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true})
		queueOf(ch, "expires", 0, amqp091.Map{"x-expires": int32(500)})
		for _, queue := range []string{"exclusive", "auto", "expires"} {
			subscribe(ch, queue, 0)
		}
		c.failOver()
		ch.Nothing(2 * time.Second)
		other.Refused(&amqp091.BasicGet{Queue: "exclusive"}, amqp091.ResourceLocked, "")
		for _, queue := range []string{"exclusive", "auto", "expires"} {
			other.Fill(queue, queue)
			ch.ExpectBodies(queue)
		}
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "auto"})
		if other.Exists("auto") {
			t.Error("the auto-delete queue outlived its last consumer")
		}
		ch.Close()
		c.expectDeleted("exclusive", "expires")
	})
}

func TestTemporaryQueuesOfACrashedHolderAreDeleted(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		lost, ch := c.connectTo(oldLeader), c.connect()
		lost.Declare(&amqp091.QueueDeclare{Queue: "exclusive", Exclusive: true})
		lost.Declare(&amqp091.QueueDeclare{Queue: "shared", Durable: true, AutoDelete: true})
		for _, consumer := range []*amqptest.Channel{lost, ch} {
			subscribe(consumer, "shared", 0)
		}
		c.failOver()
		ch.Declare(&amqp091.QueueDeclare{Queue: "exclusive", Exclusive: true})
		ch.ExpectConsumers("shared", 1)
		ch.Leave()
		c.expectDeleted("shared")
	})
}

func TestLengthLimitMayChangeAroundAFailover(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		limit := func(queue string) {
			s := c.operate()
			defer s.Close()
			_, err := s.PutPolicy(t.Context(), fsm.PutPolicy{Name: "limit", Pattern: "^" + queue + "$", ApplyTo: "queues",
				Definition: amqptest.Table(t, amqp091.Map{"max-length": int32(2)})})
			c.check(err)
		}
		limit("was")
		for _, queue := range []string{"was", "will"} {
			queueOf(ch, queue, 2, nil)
			subscribe(ch, queue, 2, "1", "2")
		}
		limit("none")
		c.failOver()
		limit("will")
		ch.Fill("was", "3", "4", "5")
		ch.Fill("will", "3", "4", "5")
		c.expectStored("will", 4)
		ch.Ack(2, true)
		expectOnly(ch, "3", "4")
		ch.Nack(3, false, true)
		expectOnly(ch, "1")
		ch.Ack(4, false)
		expectOnly(ch, "4")
	})
}

// expectDeleted waits until queues are gone. Unlike a passive declare, it does not renew x-expires.
func (c *testCluster) expectDeleted(queues ...string) {
	c.t.Helper()
	for _, queue := range queues {
		c.await("the deletion of queue "+queue, func() bool {
			_, exists := c.leader().Machine().Queue(1, queue)
			return !exists
		})
	}
}
