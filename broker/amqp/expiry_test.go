package amqp_test

import (
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func expiring(t *testing.T, name string, ms int32, more amqp091.Map) *amqp091.QueueDeclare {
	arguments := amqp091.Map{"x-expires": ms}
	maps.Copy(arguments, more)
	return &amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: table(t, arguments)}
}

func TestOnlyUnusedQueuesExpire(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		consumed, got, left, quorum := name(t, "consumed"), name(t, "got"), name(t, "left"), name(t, "quorum")
		ch.Declare(expiring(t, consumed, 1500, nil))
		other := c.Channel(2)
		other.Consume(consumed, "")
		ch.Declare(expiring(t, got, 4000, nil))
		ch.Declare(expiring(t, left, 4001, nil))
		ch.Declare(expiring(t, quorum, 100, amqp091.Map{"x-queue-type": "quorum"}))
		ch.Bind(left, "amq.direct", left, nil)
		ch.Put("", left, "lost")
		for range 6 {
			ch.Nothing(time.Second)
			if ch.Get(got, true) != nil {
				t.Fatal("got a message from an empty queue")
			}
		}
		if ch.Exists(quorum) || ch.Exists(left) { // check only once, since each check restarts the queue's x-expires timer
			t.Fatal("an unused queue did not expire")
		}
		ch.Put("amq.direct", left, "unconsumed")
		if !ch.Exists(consumed) || !ch.Exists(got) {
			t.Fatal("a queue in use expired")
		}
		other.Leave()
		ch.Nothing(3 * time.Second)
		if ch.Exists(consumed) {
			t.Fatal("the queue did not expire after its consumer left")
		}
		ch.Put("", got, "there")
		if d := ch.MustGet(got); d.Text() != "there" {
			t.Fatalf("got %q, want there", d.Text())
		}
		ch.Call(&amqp091.QueueDelete{Queue: got})
	})
}

func TestQueueExpiryDoesNotDeadLetter(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declareQueue(ch, "dead", nil)
		q := declareQueue(ch, "q", deadLetterTo(dead, amqp091.Map{"x-expires": int32(200), "x-queue-type": "quorum"}))
		ch.Put("", q, "m")
		ch.ExpectGone(q)
		ch.ExpectDepth(dead, 0)
	})
}

// Symfony Messenger and Laravel redeclare a delay queue before each publish. The queue must not
// expire while it still holds their messages.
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
