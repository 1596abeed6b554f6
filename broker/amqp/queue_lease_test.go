package amqp_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Symfony Messenger and Laravel redeclare a delay queue before each publish.
func TestRedeclaredDelayQueueLosesNothing(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		delay, target := name(t, "delay"), name(t, "target")
		ch.Declare(&amqp091.QueueDeclare{Queue: target, Durable: true})
		for i := range 8 {
			ch.Declare(expiring(t, delay, 2500, amqp091.Map{"x-queue-type": "quorum", "x-message-ttl": int32(1500),
				"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}))
			ch.Put("", delay, strconv.Itoa(i))
			ch.Nothing(900 * time.Millisecond)
		}
		ch.Nothing(2 * time.Second)
		for i := range 8 {
			if got := ch.MustGet(target).Text(); got != strconv.Itoa(i) {
				t.Fatalf("got message %s, want %d", got, i)
			}
		}
	})
}

func TestPassiveDeclareRenewsTheLease(t *testing.T) {
	for kind, arguments := range map[string]amqp091.Map{
		"untyped": nil, "classic": {"x-queue-type": "classic"}, "quorum": {"x-queue-type": "quorum"},
	} {
		t.Run(kind, func(t *testing.T) {
			beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
				queue := name(t, "q")
				ch.Declare(expiring(t, queue, 2000, arguments))
				for i := range 20 {
					if !ch.Exists(queue) {
						t.Fatalf("the queue expired after %d passive declares", i)
					}
					ch.Put("", queue, "m")
					ch.Nothing(500 * time.Millisecond)
				}
				ch.Nothing(3 * time.Second)
				if ch.Exists(queue) {
					t.Error("the queue did not expire once it was unused")
				}
			})
		})
	}
}
