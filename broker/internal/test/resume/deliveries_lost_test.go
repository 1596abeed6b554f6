package resume

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The tests in this file lose what was in flight between the leader and the holder on the third node.

// onEachLoss runs a test twice. After it calls lose, either the holder's requests or the leader's
// answers are delayed, and failOver then loses them.
func onEachLoss(t *testing.T, test func(t *testing.T, c *testCluster, lose func())) {
	for name, path := range map[string][2]role{"lost request": {third, oldLeader}, "lost answer": {oldLeader, third}} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) { test(t, c, func() { c.cut(path[0], path[1]) }) })
		})
	}
}

func TestRequeueWithALostAnswerTakesEffectOnce(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 1, nil)
		ch.MustGet("q")
		subscribe(other, "q", 0)
		c.cut(oldLeader, third)
		ch.Nack(1, false, true)
		other.ExpectBodies("1")
		c.failOver()
		subscribe(ch, "q", 0)
		expectOnly(ch)
		expectOnly(other)
		other.Ack(1, false)
		c.expectStored("q", 0)
	})
}

func TestSettlementsInFlightReturnCreditOnce(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch := c.connect()
		queueOf(ch, "dead", 0, nil)
		queueOf(ch, "q", 9, amqp091.Map{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
			"x-dead-letter-routing-key": "dead"})
		subscribe(ch, "q", 4, "1", "2", "3", "4")
		lose()
		ch.Nack(1, false, true)
		ch.Ack(2, false)
		ch.Nack(3, false, false)
		c.pass(50 * time.Millisecond)
		c.failOver()
		count, _ := expectInAnyOrder(ch, "1", "5", "6")[0].Properties.Headers().Lookup("x-delivery-count")
		if n, _ := count.Int(); n != 1 {
			t.Errorf("got the delivery count %d, want 1", n)
		}
		c.expectStored("q", 7)
		c.expectStored("dead", 1)
	})
}

func TestDeliveriesLostInTransitArriveOnce(t *testing.T) {
	for name, noAck := range map[string]bool{"ack": false, "no-ack": true} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch, publisher := c.connect(), c.connectTo(newLeader)
				queueOf(ch, "q", 2, nil)
				ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", NoAck: noAck})
				ch.ExpectBodies("1", "2")
				c.cut(oldLeader, third)
				publisher.Fill("q", "3", "4")
				c.failOver()
				if d := expectOnly(ch, "3", "4")[1]; d.Tag != 4 {
					t.Errorf("got tag %d, want 4", d.Tag)
				}
				if !noAck {
					ch.Ack(4, true)
				}
				c.expectStored("q", 0)
			})
		})
	}
}

func TestNoAckDeliveryWithALostAcknowledgementArrivesOnce(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, publisher := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 0, nil)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", NoAck: true})
		c.cut(third, oldLeader)
		publisher.Fill("q", "1", "2")
		ch.ExpectBodies("1", "2")
		c.failOver()
		publisher.Fill("q", "3")
		expectOnly(ch, "3")
		c.expectStored("q", 0)
	})
}

func TestNoAckGetWithALostAnswerLosesNothing(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "q", 3, nil)
		ch.Get("q", true)
		c.cut(oldLeader, third)
		ch.Send(&amqp091.BasicGet{Queue: "q", NoAck: true})
		c.pass(50 * time.Millisecond)
		c.failOver()
		if e := ch.Expect(amqp091.BasicGetOkID); string(e.Body) != "2" {
			t.Errorf("got %q, want 2", e.Body)
		}
		if rest := strings.Join(ch.Drain("q"), " "); rest != "3" {
			t.Errorf("got the remaining messages %q, want 3", rest)
		}
		c.expectStored("q", 0)
	})
}

func TestConsumeAndCancelInFlight(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		joining, leaving := c.connect(), c.connect()
		queueOf(joining, "q", 2, nil)
		leaving.Declare(&amqp091.QueueDeclare{Queue: "auto", Durable: true, AutoDelete: true})
		subscribe(leaving, "auto", 0)
		lose()
		joining.Send(&amqp091.BasicConsume{Queue: "q", Exclusive: true})
		leaving.Send(&amqp091.BasicCancel{ConsumerTag: "auto"})
		c.pass(50 * time.Millisecond)
		c.failOver()
		joining.Expect(amqp091.BasicConsumeOkID)
		expectOnly(joining, "1", "2")
		joining.ExpectConsumers("q", 1)
		leaving.Expect(amqp091.BasicCancelOkID)
		expectOnly(leaving)
		leaving.ExpectGone("auto")
	})
}

func TestChannelCloseInFlightRequeuesOnce(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch, standby := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 4, amqp091.Map{"x-single-active-consumer": true})
		subscribe(ch, "q", 3, "1", "2", "3")
		subscribe(standby, "q", 0)
		lose()
		ch.Ack(1, false)
		ch.Send(&amqp091.ChannelClose{ReplyCode: 200})
		c.pass(50 * time.Millisecond)
		c.failOver()
		ch.Expect(amqp091.ChannelCloseOkID)
		expectOnly(standby, "2", "3", "4")
		standby.ExpectConsumers("q", 1)
	})
}

func TestCommitInFlightSettlesOnce(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch := c.connect()
		queueOf(ch, "q", 6, amqp091.Map{"x-max-length": int32(10)})
		ch.Call(&amqp091.TxSelect{})
		subscribe(ch, "q", 3, "1", "2", "3")
		ch.Ack(1, false)
		ch.Nack(2, false, true)
		lose()
		ch.Send(&amqp091.TxCommit{})
		c.pass(50 * time.Millisecond)
		c.failOver()
		expectInAnyOrder(ch, "", "2", "4") // commit-ok has no body
		c.expectStored("q", 5)
	})
}

func TestGetInFlightTakesOneMessage(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch := c.connect()
		queueOf(ch, "q", 3, amqp091.Map{"x-max-length": int32(3)})
		lose()
		ch.Send(&amqp091.BasicGet{Queue: "q"})
		c.pass(50 * time.Millisecond)
		c.failOver()
		expectInAnyOrder(ch, "1")
		ch.ExpectDepth("q", 2)
	})
}

func TestTimeoutThatTheHolderMissedCancelsTheConsumer(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(newLeader)
		queueOf(ch, "q", 1, nil)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q",
			Arguments: amqptest.Table(t, amqp091.Map{"x-consumer-timeout": int32(100)})})
		ch.ExpectBodies("1")
		c.cut(oldLeader, third)
		subscribe(other, "q", 0, "1")
		c.failOver()
		expectTimeout(t, ch) // the close must not requeue the other consumer's delivery
		expectOnly(other)
		other.ExpectConsumers("q", 1)
	})
}

// The client does not read during the failover, so deliveries wait in every buffer.
func TestBusyConsumerSeesEveryMessageOnce(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		const n = 600
		bodies := numbered(1, n)
		for i := range bodies {
			bodies[i] += strings.Repeat(" ", 4<<10)
		}
		noAck, acking := c.connect(), c.connect()
		noAck.Fill(noAck.Queue("no-ack"), bodies...)
		noAck.Fill(noAck.Queue("ack"), bodies...)
		subscribe(acking, "ack", 50)
		for _, d := range acking.ExpectBodies(bodies[:50]...) {
			acking.Ack(d.Tag, false)
		}
		noAck.ConsumeWith(&amqp091.BasicConsume{Queue: "no-ack", NoAck: true})
		c.failOver()
		for _, body := range bodies[50:] {
			acking.Ack(acking.ExpectBodies(body)[0].Tag, false)
		}
		expectOnly(noAck, bodies...)
		expectOnly(acking)
		c.expectStored("no-ack", 0)
		c.expectStored("ack", 0)
	})
}
