package amqp_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// deadlineSlack covers the network delays of a request and its answer in virtual time.
func deadlineSlack() time.Duration {
	if *via == "follower" {
		return 15 * nodetest.Latency
	}
	return 10 * nodetest.Latency
}

// expectAfter fails unless the next delivery has the given body and arrives d after start.
func expectAfter(ch *amqptest.Channel, body string, start time.Time, d time.Duration) {
	ch.T.Helper()
	ch.ExpectBodies(body)
	if took := time.Since(start); took < d || took > d+deadlineSlack() {
		ch.T.Errorf("%s arrived after %v, want %v", body, took, d)
	}
}

// declareExpiring declares the queue q, and consumes its dead letters on ch.
func declareExpiring(ch *amqptest.Channel, arguments amqp091.Map) {
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: ch.Queue("dead"), NoAck: true})
	arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = "", "dead"
	ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true, Arguments: amqptest.Table(ch.T, arguments)})
}

// Field report 27: a message expires at its deadline, not at the next tick.
func TestMessagesExpireOnTime(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		declareExpiring(ch, amqp091.Map{"x-message-ttl": int32(3333)})
		for expiration, d := range map[string]time.Duration{"0": 0, "1": 1, "137": 137, "": 3333} {
			start := time.Now()
			ch.PutWith("", "q", "m"+expiration, amqp091.Properties{Expiration: expiration})
			expectAfter(ch, "m"+expiration, start, d*time.Millisecond)
		}
	})
}

// Field report 27: an expired message that a consumer holds delays no other, and expires as soon as
// it is requeued.
func TestExpiryIsOnTimeBehindAnUnacknowledgedMessage(t *testing.T) {
	for name, expiration := range map[string]string{"queue TTL": "", "message TTL": "100"} {
		t.Run(name, func(t *testing.T) {
			beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
				arguments := amqp091.Map{}
				if expiration == "" {
					arguments["x-message-ttl"] = int32(100)
				}
				declareExpiring(ch, arguments)
				other, p := c.Channel(2), amqp091.Properties{Expiration: expiration}
				other.PutWith("", "q", "held", p)
				held := other.Get("q", false)
				advance(250 * time.Millisecond)
				start := time.Now()
				other.PutWith("", "q", "next", p)
				expectAfter(ch, "next", start, 100*time.Millisecond)
				advance(50 * time.Millisecond)
				start = time.Now()
				other.Nack(held.Tag, false, true)
				expectAfter(ch, "held", start, 0)
			})
		})
	}
}

// Field report 27, for delayed messages: a shorter delay also wakes the leader earlier.
func TestDelayedMessagesAreReleasedOnTime(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: ch.Queue("q"), NoAck: true})
		start := time.Now()
		ch.PutWith("", "q", "late", amqp091.Properties{Headers: amqp091.Map{"x-delay": int32(60_007)}})
		ch.PutWith("", "q", "soon", amqp091.Properties{Headers: amqp091.Map{"x-delay": int32(13)}})
		expectAfter(ch, "soon", start, 13*time.Millisecond)
		advance(59 * time.Second)
		expectAfter(ch, "late", start, 60_007*time.Millisecond)
	})
}

// Field report 27: an unused queue is deleted when its x-expires period ends.
func TestUnusedQueueIsDeletedOnTime(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Declare(&amqp091.QueueDeclare{Queue: "q", Arguments: amqptest.Table(t, amqp091.Map{"x-expires": int32(100)})})
		for range 3 { // each passive declaration starts a new period
			advance(100*time.Millisecond - deadlineSlack())
			ch.Look("q")
		}
		advance(100*time.Millisecond + nodetest.Latency)
		if ch.Exists("q") {
			t.Error("the queue outlived its period")
		}
	})
}
