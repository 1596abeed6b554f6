package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var singleActive = amqp091.Map{"x-single-active-consumer": true}

// onEachReportOrder runs a test with one channel on each node, by role. For each run the test's
// call of change transfers the leadership while the report of a different node is slow.
func onEachReportOrder(t *testing.T, test func(t *testing.T, on [3]*amqptest.Channel, change func())) {
	for name, slow := range map[string]role{"old leader reports last": oldLeader, "third node reports last": third} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				on := [3]*amqptest.Channel{c.connectTo(oldLeader), c.connectTo(newLeader), c.connectTo(third)}
				test(t, on, func() {
					c.Net.Late(c.host(slow), 30*time.Millisecond)
					c.transferTo(newLeader)
					c.awaitServing()
					c.Net.Heal()
				})
			})
		})
	}
}

func TestStandbyConsumersKeepTheirOrder(t *testing.T) {
	onEachReportOrder(t, func(t *testing.T, on [3]*amqptest.Channel, change func()) {
		queueOf(on[0], "q", 0, singleActive)
		order := []*amqptest.Channel{on[third], on[oldLeader], on[newLeader]}
		for _, ch := range order {
			subscribe(ch, "q", 0)
		}
		change()
		newest := on[third].Channel(2)
		subscribe(newest, "q", 0)
		on[newLeader].Fill("q", "1")
		for _, ch := range append(order, newest) {
			ch.ExpectBodies("1")
			ch.Leave()
		}
	})
}

func TestConsumerWithDeliveriesStaysActive(t *testing.T) {
	onEachReportOrder(t, func(t *testing.T, on [3]*amqptest.Channel, change func()) {
		active, urgent := on[third], on[oldLeader]
		queueOf(active, "q", 2, singleActive)
		subscribe(active, "q", 1, "1")
		urgent.ConsumeWith(&amqp091.BasicConsume{Queue: "q", Arguments: amqptest.Table(t, amqp091.Map{"x-priority": int32(1)})})
		change()
		expectOnly(urgent)
		active.Ack(1, false)
		expectOnly(urgent, "2")
		expectOnly(active)
	})
}

func TestGroupsKeepTheirConsumers(t *testing.T) {
	onEachReportOrder(t, func(t *testing.T, on [3]*amqptest.Channel, change func()) {
		a, b, free := on[third], on[oldLeader], on[newLeader]
		put := func(bodies ...string) {
			for _, body := range bodies {
				free.PutWith("", "q", body, amqp091.Properties{Headers: amqp091.Map{"g": body[:1]}})
			}
		}
		queueOf(free, "q", 0, amqp091.Map{"x-group-key": "g"})
		put("a1", "b1", "c1")
		subscribe(a, "q", 1, "a1")
		subscribe(b, "q", 1, "b1")
		b.MustGet("q")
		subscribe(free, "q", 0)
		change()
		put("a2", "b2", "c2", "d1")
		expectOnly(free, "d1")
		if d := b.MustGet("q"); d.Text() != "c2" {
			t.Errorf("the get returned %q, want c2", d.Text())
		}
		a.Leave()
		expectOnly(free, "a1", "a2")
		expectOnly(b)
	})
}

func TestExclusiveConsumerSurvives(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 0, nil)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", ConsumerTag: "only", Exclusive: true})
		c.failOver()
		other.Refused(&amqp091.BasicConsume{Queue: "q"}, amqp091.AccessRefused, "")
		other.Fill("q", "1")
		ch.ExpectBodies("1")
		ch.Leave()
		subscribe(other, "q", 0, "1")
	})
}

func TestConsumerOfAQueueDeletedDuringTheFailoverIsCancelled(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 2, nil)
		queueOf(ch, "next", 3, nil)
		ch.Qos(2, true)
		subscribe(ch, "q", 0, "1", "2")
		subscribe(ch, "next", 0)
		c.cut(oldLeader, third)
		other.Call(&amqp091.QueueDelete{Queue: "q"})
		queueOf(other, "q", 2, nil) // the same name and sequences
		c.failOver()
		ch.Expect(amqp091.BasicCancelID)
		expectOnly(ch)
		ch.Ack(1, false)
		ch.Nack(2, false, true)
		expectOnly(ch, "1", "2") // from next, with the credit that the old deliveries returned
		other.ExpectDepth("q", 2)
		other.ExpectConsumers("q", 0)
	})
}

func TestDeliveriesOfADeletedQueueCanBeSettled(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		for _, queue := range []string{"before", "after"} {
			queueOf(ch, queue, 1, nil)
			subscribe(ch, queue, 0, "1")
		}
		other := c.connectTo(newLeader)
		other.Call(&amqp091.QueueDelete{Queue: "before"})
		ch.Expect(amqp091.BasicCancelID)
		c.failOver()
		expectOnly(ch)
		other.Call(&amqp091.QueueDelete{Queue: "after"})
		ch.Expect(amqp091.BasicCancelID)
		ch.Nack(1, false, true)
		ch.Ack(2, false)
		ch.Quiet()
		ch.Close()
	})
}

func TestAcknowledgementTimeoutSurvives(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		const timeout = 3 * time.Second
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 1, nil)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q",
			Arguments: amqptest.Table(t, amqp091.Map{"x-consumer-timeout": timeout.Milliseconds()})})
		ch.ExpectBodies("1")
		delivered := time.Now()
		subscribe(other, "q", 0)
		c.pass(timeout - time.Second)
		c.failOver()
		other.ExpectBodies("1")
		if took := time.Since(delivered); took < timeout-10*time.Millisecond || took > timeout+1500*time.Millisecond {
			t.Errorf("the delivery timed out after %v, want %v", took, timeout)
		}
		expectTimeout(t, ch)
		other.ExpectConsumers("q", 1)
	})
}

func TestAcknowledgementTimeoutStopsWithoutALeader(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 2, amqp091.Map{"x-consumer-timeout": int32(3000)})
		subscribe(ch, "q", 1, "1")
		c.Crash(c.nodes[oldLeader], 0)
		c.Crash(c.nodes[newLeader], 0)
		ch.Nothing(4 * time.Second)
		c.awaitHealthy()
		expectOnly(ch)
		ch.Ack(1, false)
		ch.ExpectBodies("2")
	})
}
