package resume

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const timedOutText = "delivery acknowledgement on channel 1 timed out. Timeout value used: 2000 ms. " +
	"This timeout value can be configured, see consumers doc guide to learn more"

func withConsumerTimeout(c *server.Config) { c.Broker.ConsumerTimeout = 2 * time.Second }

func TestChannelClosesIfATimeoutIsIgnored(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectCelery()
		queueOf(ch, "q", 2, nil)
		subscribe(ch, "q", 1, "1")
		ch.Expect(amqp091.BasicCancelID)
		ch.Nothing(2 * time.Second)
		ch.ExpectClose(amqp091.PreconditionFailed, 0, timedOutText)
		ch.Reopen()
		subscribe(ch, "q", 2, "1", "2")
	}, withConsumerTimeout)
}

func TestChannelStaysOpenOnlyIfEveryConsumerIsReplaced(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		all, some := c.connectCelery(), c.connectCelery()
		for queue, ch := range map[string]*amqptest.Channel{"all": all, "some": some} {
			queueOf(ch, queue, 2, nil)
			queueOf(ch, queue+"-empty", 0, nil)
			ch.Qos(1, false)
			for _, body := range []string{"1", "2"} {
				ch.Consume(queue, body)
				ch.ExpectBodies(body)
			}
		}
		for _, ch := range []*amqptest.Channel{all, some} {
			ch.Expect(amqp091.BasicCancelID)
			ch.Expect(amqp091.BasicCancelID)
			ch.Consume("all-empty", "1")
		}
		all.Consume("all-empty", "2")
		some.ExpectClose(amqp091.PreconditionFailed, 0, timedOutText)
		all.Nothing(10 * time.Second)
	}, withConsumerTimeout)
}

func TestResponseToATimeout(t *testing.T) {
	for _, test := range []struct {
		name     string
		response amqp.TimeoutResponse
		client   amqptest.Options
		cancels  bool
	}{
		{"amqp091-go", "", amqptest.Options{Product: "AMQP 0.9.1 Client"}, false},
		{"py-amqp", "", amqptest.Options{Product: "py-amqp"}, true},
		{"py-amqp without the capability", "", amqptest.Options{Product: "py-amqp", Capabilities: amqptest.Nothing}, false},
		{"close for py-amqp", amqp.CloseChannel, amqptest.Options{Product: "py-amqp"}, false},
		{"cancel for any client", amqp.CancelConsumer, amqptest.Options{}, true},
		{"cancel without the capability", amqp.CancelConsumer, amqptest.Options{Capabilities: amqptest.Nothing}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch := c.connectWith(third, test.client)
				queueOf(ch, "q", 1, nil)
				subscribe(ch, "q", 1, "1")
				if test.cancels {
					ch.Expect(amqp091.BasicCancelID)
				}
				expectTimeout(t, ch)
			}, withConsumerTimeout, func(c *server.Config) { c.AMQP.TimeoutResponse = test.response })
		})
	}
}

// expectTimeout expects the close of a channel after a timeout as its next event.
func expectTimeout(t *testing.T, ch *amqptest.Channel) {
	t.Helper()
	if before := ch.ExpectClose(amqp091.PreconditionFailed, 0, ""); len(before) > 0 {
		t.Errorf("got %s before the close, want nothing", amqptest.Describe(before[0].Method))
	}
}

func TestSettlingAfterATimeoutDoesNothing(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connectCelery()
		queueOf(ch, "q", 1, nil)
		queueOf(ch, "other", 0, nil)
		subscribe(ch, "q", 1, "1")
		ch.Expect(amqp091.BasicCancelID)
		ch.Consume("other", "other")
		c.failOver()
		ch.Ack(1, false)
		ch.Ack(1, true)
		ch.Nack(1, false, false)
		ch.ExpectDepth("q", 1)
		ch.Refused(&amqp091.BasicAck{DeliveryTag: 2}, amqp091.PreconditionFailed, "unknown delivery tag 2")
	}, withConsumerTimeout)
}

func TestTransactionCannotSettleAfterATimeout(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectCelery()
		queueOf(ch, "q", 1, nil)
		subscribe(ch, "q", 1, "1")
		ch.Call(&amqp091.TxSelect{})
		ch.Expect(amqp091.BasicCancelID)
		ch.Refused(&amqp091.BasicAck{DeliveryTag: 1}, amqp091.PreconditionFailed, timedOutText)
	}, withConsumerTimeout)
}

func TestGetTimesOut(t *testing.T) {
	for name, changeLeader := range map[string]bool{"under one leader": false, "across a leader change": true} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				hung, other := c.connect(), c.connect()
				queueOf(hung, "q", 2, nil)
				hung.MustGet("q")
				other.Get("q", true)
				if changeLeader {
					c.failOver()
				}
				c.pass(4 * time.Second)
				if d := other.MustGet("q"); d.Text() != "1" {
					t.Errorf("got message %q, want the one that timed out", d.Text())
				}
				hung.ExpectClose(amqp091.PreconditionFailed, 0, timedOutText)
			}, withConsumerTimeout)
		})
	}
}

func TestGetOfAGoClientTimesOut(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker")
		defer g.close()
		g.fill(client.Queue{Name: "q", Durable: true}, 1)
		late, err := g.Get(g.ctx, "q", false)
		c.check(err)
		c.pass(4 * time.Second)
		again, err := g.Get(g.ctx, "q", false)
		if again == nil || again.Attempt != 2 {
			t.Fatalf("got %+v and error %v, want a second attempt", again, err)
		}
		tx := g.Tx()
		tx.Ack(late)
		_, commitErr := tx.Commit(g.ctx)
		for _, err := range []error{commitErr, late.Ack(g.ctx)} {
			if !errors.Is(err, client.ErrPreconditionFailed) || !strings.Contains(err.Error(), "timed out") {
				t.Errorf("got %v, want an error that names the timeout", err)
			}
		}
		c.check(again.Ack(g.ctx))
	}, withConsumerTimeout)
}

func TestCloseAfterATimeoutUsesNoAttemptOfOtherJobs(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "hung", 1, amqp091.Map{"x-delivery-limit": int32(0), "x-consumer-timeout": int32(2000)})
		queueOf(ch, "healthy", 1, amqp091.Map{"x-delivery-limit": int32(0)})
		for _, queue := range []string{"hung", "healthy"} {
			ch.Consume(queue, queue)
			ch.ExpectBodies("1")
		}
		ch.ExpectClose(amqp091.PreconditionFailed, 0, timedOutText)
		c.pass(time.Second)
		if hung, healthy := c.messages("hung"), c.messages("healthy"); hung != 0 || healthy != 1 {
			t.Errorf("%d hung and %d healthy jobs remain, want 0 and 1", hung, healthy)
		}
	})
}
