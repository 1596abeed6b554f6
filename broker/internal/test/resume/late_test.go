package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The limits are in virtual time.
func TestDeliveryGapIsShort(t *testing.T) {
	for name, fault := range map[string]struct {
		inject func(*testCluster)
		limit  time.Duration
	}{
		"crash":     {func(c *testCluster) { c.Crash(c.nodes[oldLeader], 0) }, 300 * time.Millisecond},
		"transfer":  {func(c *testCluster) { c.transferTo(newLeader) }, 300 * time.Millisecond},
		"partition": {func(c *testCluster) { c.isolate(oldLeader) }, 2500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch := c.connect()
				c.connectTo(oldLeader) // makes the new leader wait for that node
				queueOf(ch, "q", 2, nil)
				subscribe(ch, "q", 1, "1")
				began := time.Now()
				fault.inject(c)
				ch.Ack(1, false)
				ch.ExpectBodies("2")
				if gap := time.Since(began); gap > fault.limit {
					t.Errorf("deliveries paused for %v, want at most %v", gap, fault.limit)
				}
			})
		})
	}
}

func TestCrashedFollowerLosesItsSessionsAtOnce(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		lost, ch := c.connectTo(third), c.connectTo(newLeader)
		queueOf(ch, "q", 1, nil)
		lost.Declare(&amqp091.QueueDeclare{Queue: "exclusive", Exclusive: true})
		subscribe(lost, "q", 0, "1")
		subscribe(ch, "q", 0)
		began := time.Now()
		c.Crash(c.nodes[third], 0)
		ch.ExpectBodies("1")
		c.expectDeleted("exclusive")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the session ended after %v, want at most 1s", took)
		}
	})
}

func TestBriefPartitionOfAHolderLosesNothing(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connectTo(third), c.connectTo(newLeader)
		queueOf(ch, "q", 2, nil)
		subscribe(ch, "q", 2, "1", "2")
		subscribe(other, "q", 0)
		c.isolate(third)
		ch.Ack(1, false)
		other.Nothing(4 * time.Second)
		c.Net.Heal()
		c.expectStored("q", 1)
		ch.Ack(2, false)
		c.expectStored("q", 0)
		expectOnly(ch)
		expectOnly(other)
	})
}

func TestLateHolderLosesOnlySessionsWithDeliveries(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		holding, exclusive, waiting, publisher := c.connectTo(third), c.connectTo(third), c.connectTo(third), c.connectTo(third)
		other := c.connectTo(newLeader)
		standby := other.Channel(2)
		queueOf(other, "held", 1, nil)
		queueOf(other, "single", 0, singleActive)
		queueOf(other, "sole", 0, nil)
		queueOf(other, "published", 0, nil)
		subscribe(holding, "held", 0, "1")
		subscribe(other, "held", 0)
		exclusive.ConsumeWith(&amqp091.BasicConsume{Queue: "sole", Exclusive: true})
		subscribe(waiting, "single", 0)
		subscribe(standby, "single", 0)
		publisher.Declare(&amqp091.QueueDeclare{Queue: "private", Exclusive: true})
		publisher.Confirm()

		c.isolate(third)
		holding.Nack(1, false, true)
		publisher.Put("", "published", "1")
		c.transferTo(newLeader)
		other.ExpectBodies("1")
		began := time.Now()
		c.transferTo(oldLeader)
		c.awaitServing()
		if took := time.Since(began); took > 450*time.Millisecond {
			t.Errorf("the second leader served after %v; it must not wait for a late holder", took)
		}
		c.Net.Heal()

		for _, ch := range []*amqptest.Channel{holding, exclusive} {
			ch.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
		}
		publisher.Settled(1, 1)
		publisher.Look("private")
		c.expectStored("published", 1)
		expectOnly(other) // the stale requeue has no effect
		other.ExpectConsumers("single", 2)
		other.Fill("single", "2")
		standby.ExpectBodies("2")
		standby.Leave()
		waiting.ExpectBodies("2")

		c.transferTo(newLeader) // the holder is no longer late
		c.awaitServing()
		expectOnly(waiting)
		waiting.Ack(1, false)
		c.expectStored("single", 0)
	})
}

func TestLateConsumersWhoseQueuesAreUnavailable(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		displaced, late, other := c.connectTo(third), c.connectTo(third), c.connectTo(newLeader)
		queueOf(other, "taken", 0, nil)
		queueOf(other, "deleted", 0, nil)
		subscribe(displaced, "taken", 0)
		subscribe(late, "deleted", 0)
		c.isolate(third)
		c.transferTo(newLeader)
		c.awaitServing()
		other.ConsumeWith(&amqp091.BasicConsume{Queue: "taken", Exclusive: true})
		other.Call(&amqp091.QueueDelete{Queue: "deleted"})
		c.Net.Heal()
		displaced.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
		late.Expect(amqp091.BasicCancelID)
		late.Fill("taken", "1", "2")
		expectOnly(other, "1", "2")
	})
}

func TestIsolatedLeaderLosesItsDeliveries(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		stale, standby := c.connectTo(oldLeader), c.connectTo(third)
		queueOf(stale, "q", 3, singleActive)
		subscribe(stale, "q", 2, "1", "2")
		subscribe(standby, "q", 0)
		c.isolate(oldLeader)
		standby.ExpectBodies("1", "2", "3")
		stale.Ack(2, true)
		c.Net.Heal()
		stale.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
		expectOnly(standby)
		standby.Nack(3, true, true)
		expectOnly(standby, "1", "2", "3")
	})
}

func TestAutoDeleteQueueWaitsForALateConsumer(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		late, other := c.connectTo(third), c.connectTo(newLeader)
		late.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true, AutoDelete: true})
		subscribe(late, "q", 0)
		c.isolate(third)
		c.transferTo(newLeader)
		c.awaitServing()
		c.pass(6 * time.Second)
		other.Fill("q", "1")
		c.Net.Heal()
		expectOnly(late, "1")
		late.Leave()
		c.expectDeleted("q")
	})
}
