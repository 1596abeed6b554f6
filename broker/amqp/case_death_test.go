package amqp_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// letters are the arguments of a queue whose dead letters go to another.
func letters(to string, more amqp091.Map) amqp091.Map {
	arguments := amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}
	for k, v := range more {
		arguments[k] = v
	}
	return arguments
}

// Retry logic publishes a dead letter again as it came, and gives up by the count.
func TestCaseXDeathCountRepublish(t *testing.T) {
	_, ch := begin(t)
	dead := declared(ch, "dead", nil)
	q := declared(ch, "q", letters(dead, nil))
	var h amqp091.Map
	for count := int64(1); count <= 3; count++ {
		ch.PutWith("", q, "m", amqp091.Properties{Headers: h, Expiration: "10"})
		d := await(ch, dead)
		expectDeaths(ch, d, amqp091.Map{"count": count, "reason": "expired", "queue": q, "exchange": "", "routing-keys": []any{q}, "original-expiration": "10"})
		h = headers(ch, d)
	}
}

func TestCaseTimeToLiveBehindOneWithout(t *testing.T) {
	_, ch := begin(t)
	dead := declared(ch, "dead", nil)
	q := declared(ch, "q", letters(dead, nil))
	ch.Put("", q, "stay")
	ch.PutWith("", q, "go", lasting(100*time.Millisecond))
	if d := ch.MustGet(q); d.Text() != "stay" {
		t.Fatalf("got %q", d.Text())
	} else {
		ch.Ack(d.Tag, false)
	}
	if d := await(ch, dead); d.Text() != "go" {
		t.Fatalf("%q is dead", d.Text())
	}
	ch.ExpectDepth(q, 0)
}

func TestCaseDifferentTimesToLive(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declared(ch, "dead", nil)
		q := declared(ch, "q", letters(dead, nil))
		began := time.Now()
		times := map[string]time.Duration{"a": 300 * time.Millisecond, "b": 600 * time.Millisecond, "c": 100 * time.Millisecond}
		for _, body := range []string{"a", "b", "c"} {
			ch.PutWith("", q, body, lasting(times[body]))
		}
		for range times {
			if d := await(ch, dead); time.Since(began) < times[d.Text()] {
				t.Errorf("%q died after %v", d.Text(), time.Since(began))
			}
		}
		ch.Confirm()
		ch.PutWith("", q, "long", lasting(time.Minute))
		ch.PutWith("", q, "short", lasting(50*time.Millisecond))
		ch.Settled(1, 2) // its time begins when it is in the queue
		ch.Nothing(100 * time.Millisecond)
		if got := ch.Drain(q); !slices.Equal(got, []string{"long"}) {
			t.Errorf("got %q", got)
		}
	})
}

// Each hop drops another message, so that no cycle shows in x-death.
func TestCaseFullQueuesThatDeadLetterIntoEachOther(t *testing.T) {
	_, ch := begin(t)
	one, two := name(t, "one"), name(t, "two")
	declared(ch, "one", letters(two, amqp091.Map{"x-max-length": int32(1)}))
	declared(ch, "two", letters(one, amqp091.Map{"x-max-length": int32(1)}))
	ch.Confirm()
	for i := range 50 {
		ch.Put("", one, fmt.Sprint(i))
	}
	ch.Settled(1, 50)
	for _, q := range []string{one, two} {
		if n := ch.Look(q).MessageCount; n > 1 {
			t.Errorf("%s has %d messages", q, n)
		}
	}
}

func TestCaseExpiryWithoutConsumer(t *testing.T) {
	_, ch := begin(t)
	dead := declared(ch, "dead", nil)
	q := declared(ch, "q", letters(dead, amqp091.Map{"x-message-ttl": int32(200)}))
	var bodies []string
	for i := range 200 {
		bodies = append(bodies, fmt.Sprint(i))
		ch.Put("", q, bodies[i])
	}
	ch.ExpectDepth(dead, 200)
	ch.ExpectDepth(q, 0)
	if got := ch.Drain(dead); !slices.Equal(got, bodies) {
		t.Errorf("the dead letters are %q", got)
	}
}

func TestCaseQueueExpiresWithoutDeadLetters(t *testing.T) {
	beginInVirtualTime(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		dead := declared(ch, "dead", nil)
		q := declared(ch, "q", letters(dead, amqp091.Map{"x-expires": int32(200), "x-queue-type": "quorum"}))
		ch.Put("", q, "m")
		ch.ExpectGone(q)
		ch.ExpectDepth(dead, 0)
	})
}
