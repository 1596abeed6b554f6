package resume

import (
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestCursorSettlementsInFlightTakeEffectOnce(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch := c.connect()
		streamOf(ch, 9)
		read(ch, 3, withCursor, 0, 1, 2)
		lose()
		ch.Nack(2, false, true)
		ch.Ack(1, false)
		ch.Nack(3, false, false)
		c.pass(inFlight)
		c.failOver()
		expectInAnyOrder(ch, "1", "3", "4")
		c.expectCursor(1)
		ch.Ack(6, true)
		expectOnlyOffsets(ch, 5, 6, 7)
		c.expectCursor(5)
	})
}

// The redelivery can reach the holder before the answer to the requeue, which the holder then repeats.
func TestCursorRequeueIsNotRepeatedAfterItsRedelivery(t *testing.T) {
	for name, acknowledged := range map[string]bool{"unacknowledged": false, "acknowledged": true} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch := c.connectTo(oldLeader)
				streamOf(ch, 2)
				read(ch, 9, withCursor, 0, 1)
				c.isolate(oldLeader) // nothing is committed, so the acknowledgement and the requeue stay unanswered
				ch.Ack(1, false)
				ch.Nack(2, false, true)
				expectOffsets(ch, true, 1)
				if acknowledged {
					ch.Ack(3, false)
				}
				c.deposeAndHeal()
				c.awaitServing()
				expectOnlyOffsets(ch)
				if !acknowledged {
					c.expectCursor(1)
					ch.Ack(3, false)
				}
				c.expectCursor(2)
			})
		})
	}
}

// Only the holder knows of a requeued message that waits for credit.
func TestCursorWaitsForARequeuedMessage(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		streamOf(ch, 3)
		read(ch, 3, withCursor, 0, 1, 2)
		ch.Qos(1, true)
		ch.Nack(1, false, true)
		ch.Ack(2, false)
		expectOnlyOffsets(ch)
		c.failOver()
		c.expectCursor(0)
		ch.Ack(3, false)
		expectOffsets(ch, true, 0)
		c.expectCursor(0)
		ch.Ack(4, false)
		c.expectCursor(3)
		expectOnlyOffsets(ch)
	})
}

func TestCursorKeepsItsActiveConsumer(t *testing.T) {
	onEachReportOrder(t, func(t *testing.T, on [3]*amqptest.Channel, change func()) {
		streamOf(on[0], 4)
		read(on[0], 2, withCursor, 0, 1)
		read(on[1], 2, withCursor)
		read(on[2], 2, withCursor)
		change()
		on[0].Ack(1, false)
		expectOnlyOffsets(on[0], 2)
		expectOnlyOffsets(on[1])
		on[0].Leave()
		expectOnlyOffsets(on[1], 1, 2)
		expectOnlyOffsets(on[2])
	})
}

func TestStandbyTakesOverTheCursorOfACrashedHolder(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		lost, standby := c.connectTo(oldLeader), c.connect()
		streamOf(lost, 4)
		read(lost, 3, withCursor, 0, 1, 2)
		read(standby, 9, withCursor)
		lost.Ack(1, false)
		lost.Ack(3, false)
		c.expectCursor(1)
		c.failOver()
		expectOnlyOffsets(standby, 1, 2, 3)
	})
}

func TestCursorTakeoverInFlight(t *testing.T) {
	onEachLoss(t, func(t *testing.T, c *testCluster, lose func()) {
		ch, standby := c.connect(), c.connectTo(newLeader)
		streamOf(ch, 4)
		read(ch, 3, withCursor, 0, 1, 2)
		read(standby, 2, withCursor)
		lose()
		ch.Ack(1, false)
		ch.Send(&amqp091.ChannelClose{ReplyCode: 200})
		c.pass(inFlight)
		c.failOver()
		ch.Expect(amqp091.ChannelCloseOkID)
		expectOnlyOffsets(standby, 1, 2)
		standby.Ack(1, false)
		expectOnlyOffsets(standby, 3)
		c.expectCursor(2)
	})
}

func TestCancelledConsumerStillMovesItsCursor(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		streamOf(ch, 5)
		read(ch, 4, withCursor, 0, 1, 2, 3)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "s"})
		ch.Nack(3, false, true)
		expectOnlyOffsets(ch)
		c.failOver()
		c.expectCursor(0)
		ch.ExpectConsumers("s", 0)
		ch.Ack(4, true)
		c.expectCursor(2) // the requeued message
		expectOnlyOffsets(ch)
		read(ch, 9, withCursor, 2, 3, 4)
	})
}

// The new leader cannot tell that the deliveries had timed out, so they time out again.
func TestCursorTimeoutThatTheHolderMissedSkipsNothing(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, standby := c.connect(), c.connectTo(newLeader)
		streamOf(ch, 3)
		read(ch, 2, amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "c", "x-consumer-timeout": int32(100)}, 0, 1)
		c.cut(oldLeader, third)
		read(standby, 1, withCursor, 0)
		c.failOver()
		expectTimeout(t, ch)
		expectOnlyOffsets(standby)
		c.expectCursor(0)
		standby.Ack(1, false)
		expectOnlyOffsets(standby, 1)
		c.expectCursor(1)
	})
}

// The transaction settles deliveries of two consumers of the stream and of a queue. The return shows
// that each publish gets its own outcome.
func TestCommitInFlightMovesTheCursorOnce(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		ch := c.connect()
		streamOf(ch, 3)
		queueOf(ch, "in", 1, nil)
		queueOf(ch, "out", 0, nil)
		ch.Call(&amqp091.TxSelect{})
		ch.Qos(1, false)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "s", ConsumerTag: "plain",
			Arguments: amqptest.Table(t, amqp091.Map{"x-stream-offset": "last"})})
		expectOffsets(ch, false, 2)
		ch.MustGet("in")
		read(ch, 2, withCursor, 0, 1)
		ch.Ack(3, true)
		ch.PutMandatory("", "out", "routed")
		ch.Nack(4, false, true)
		ch.PutMandatory("", "nowhere", "returned")
		ch.PutMandatory("", "out", "routed too")
		c.interrupt(i, func() { ch.Send(&amqp091.TxCommit{}) })
		expectInAnyOrder(ch, "", "1", "2", "returned") // commit-ok has no body
		c.expectCursor(1)
		c.expectStored("in", 0)
		c.expectStored("out", 2)
		ch.Ack(6, true)
		ch.Call(&amqp091.TxCommit{})
		c.expectCursor(3)
	})
}

func TestCursorResetWhileItsHolderWasLate(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		reset, deleted, plain, other := c.connect(), c.connect(), c.connect(), c.connectTo(newLeader)
		streamOf(other, 3)
		read(reset, 9, withCursor, 0, 1, 2)
		reset.Ack(3, true)
		read(deleted, 9, amqp091.Map{"x-stream-cursor": "deleted"})
		read(plain, 9, nil)
		c.expectCursor(3)
		c.isolate(third)
		c.transferTo(newLeader)
		c.awaitServing()
		c.administer(func(s *broker.Session) error {
			_, _, err := s.ResetCursor(t.Context(), "s", "c", "1")
			return err
		})
		c.administer(func(s *broker.Session) error { return s.DeleteCursor(t.Context(), "s", "deleted") })
		other.Fill("s", "3")
		c.Net.Heal()
		for _, ch := range []*amqptest.Channel{reset, deleted} {
			ch.Conn.ExpectClose(amqp091.ConnectionForced, amqptest.AnyMethod, "")
		}
		expectOnlyOffsets(plain, 3)
		c.expectCursor(1)
		read(c.connect(), 9, withCursor, 1, 2, 3)
	})
}

func TestLateConsumerOfACursorBecomesTheStandby(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		late, other := c.connect(), c.connectTo(newLeader)
		streamOf(other, 1)
		read(late, 9, withCursor, 0)
		late.Ack(1, false)
		read(other, 9, withCursor)
		c.expectCursor(1)
		c.isolate(third)
		c.transferTo(newLeader)
		c.awaitServing()
		other.Fill("s", "1", "2")
		expectOffsets(other, false, 1, 2)
		other.Ack(1, false)
		c.Net.Heal()
		other.ExpectConsumers("s", 2)
		expectOnlyOffsets(late)
		other.Leave()
		expectOnlyOffsets(late, 2)
	})
}
