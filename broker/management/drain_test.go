package management_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// untilStuck is how long a queue must make no progress to be reported as stuck.
const untilStuck = drain.Window + 2*traffic.Interval

// observeForMinutes is observe for a test that is too long for the race detector.
// TestDrainWithAHeldGroup runs under it, and takes the same locks.
func observeForMinutes(t *testing.T, test func(*testing.T, observed)) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short, which is meant for race detection: this test simulates minutes of a cluster")
	}
	observe(t, test)
}

// drain checks the drain field of a queue. want is its state followed by its reasons. In the further
// assertions, "@." stands for the first reason.
func (o observed) drain(queue, want string, assertions ...string) fields {
	o.t.Helper()
	advance(100 * time.Millisecond)
	f := o.get("queues/%2F/" + queue + "?columns=drain")
	got := []string{fmt.Sprint(f.values["drain.state"])}
	for i := range int(f.number("drain.reasons.length")) {
		got = append(got, fmt.Sprint(f.values[fmt.Sprintf("drain.reasons.%d.reason", i)]))
	}
	if strings.Join(got, " ") != want {
		o.t.Fatalf("queue %s: got %v, want %s", queue, f.values["drain"], want)
	}
	return f.expect(strings.ReplaceAll(strings.Join(assertions, " "), "@.", "drain.reasons.0."))
}

// backlog declares a queue and publishes n messages to it.
func (o observed) backlog(ch *amqptest.Channel, queue string, n int, arguments amqp091.Map) {
	ch.Declare(&amqp091.QueueDeclare{Queue: queue, Durable: true, Arguments: amqptest.Table(o.t, arguments)})
	for range n {
		ch.Put("", queue, "body")
	}
	ch.ExpectDepth(queue, uint32(n))
}

// paced calls f every five seconds for longer than it takes to be reported as stuck.
func paced(f func()) {
	for range untilStuck / traffic.Interval {
		advance(traffic.Interval)
		f()
	}
}

func TestDrainOfMQTTSubscriptions(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		const queue = "mqtt-subscription-aqos1"
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, queue, 0, nil)
		o.drain(queue, "client_offline")
		o.backlog(ch, queue, 2, nil)
		advance(untilStuck)
		o.drain(queue, "client_offline client_offline", "@.messages=2 @.stuck=false drain.severity=2")
		ch.Consume(queue, "c")
		ch.ExpectBodies("body", "body")
		advance(untilStuck)
		o.drain(queue, "stalled unacknowledged", "drain.severity=5")
	})
}

func TestDrainWithoutConsumers(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "idle", 0, nil)
		o.drain("idle", "empty")
		o.backlog(ch, "q", 3, nil)
		o.drain("q", "stalled no_consumer", "@.messages=3 @.stuck=true")
		o.get("queues?sort=drain.severity&sort_reverse=true&columns=name,drain.state").
			expect(`0={"drain":{"state":"stalled"},"name":"q"} 1.name="idle"`)
		o.get("queues/%2F/q?disable_stats=true").expect("!drain")

		ch.Nack(ch.MustGet("q").Tag, false, true)
		o.drain("q", "stalled no_consumer")
		ch.Ack(ch.MustGet("q").Tag, false)
		o.drain("q", "draining")
		advance(untilStuck)
		o.drain("q", "stalled no_consumer", "@.messages=2")

		ch.Consume("q", "c")
		held := ch.ExpectBodies("body", "body")
		o.drain("q", "draining")
		advance(untilStuck)
		o.drain("q", "stalled unacknowledged", `@.messages=2 @.stuck_consumers.0.consumer_tag="c"`,
			"drain.oldest_unacknowledged_ms~40000 @.stuck_consumers.0.oldest_unacknowledged_ms~40000",
			fmt.Sprintf("@.stuck_consumers.0.user=%q", webtest.Root))
		ch.Nack(held[0].Tag, false, false)
		o.drain("q", "draining")
		ch.Ack(held[1].Tag, false)
		o.drain("q", "empty", "!drain.oldest_unacknowledged_ms")
	})
}

func TestDrainTellsBusyFromStuck(t *testing.T) {
	for cause, global := range map[string]bool{"prefetch_full": false, "channel_prefetch_full": true} {
		t.Run(cause, func(t *testing.T) {
			observeForMinutes(t, func(t *testing.T, o observed) {
				ch := o.amqp("/").Channel(1)
				o.backlog(ch, "q", 30, nil)
				ch.Qos(10, global)
				ch.Consume("q", "c")
				tag := uint64(0)
				paced(func() { // the oldest delivery gets older than the window
					tag++
					ch.Ack(tag, false)
					o.drain("q", "busy "+cause, "@.stuck=false @.consumers=1 !@.stuck_consumers")
				})
				advance(untilStuck)
				o.drain("q", "stalled "+cause, `@.stuck=true @.messages=12 @.stuck_consumers.0.consumer_tag="c"`)

				o.root.PutUser("other", "management")
				o.root.Permit("%2F", "other", "", "", "")
				observed{o.world, o.relayed.As("other")}.drain("q", "stalled "+cause, "@.consumers=1 !@.stuck_consumers")

				ch.Ack(tag+1, false)
				o.drain("q", "busy "+cause)
				ch.Ack(0, true)
				advance(time.Second)
				ch.Ack(0, true)
				o.drain("q", "draining")
			})
		})
	}
}

func TestDrainFindsOneStuckNativeConsumer(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ctx, ch := t.Context(), o.amqp("/").Channel(1)
		o.backlog(ch, "q", 20, nil)
		conn, err := client.Dial(ctx, []string{o.followers[0].NativeAddr()}, client.WithDialer(o.Dialer("192.0.2.4")),
			client.WithCredentials(webtest.Root, webtest.Password))
		o.check(err)
		defer conn.Close(ctx)
		native, err := conn.Channel(ctx)
		o.check(err)
		o.check(native.Qos(ctx, 2, false))
		_, err = native.Consume(ctx, "q", client.ConsumeOptions{})
		o.check(err)
		o.drain("q", "busy prefetch_full", "@.messages=18")
		advance(untilStuck)
		o.drain("q", "stalled prefetch_full", "@.messages=18")

		ch.Qos(1, false)
		ch.Consume("q", "working")
		paced(func() { ch.Ack(ch.Deliver().Tag, false) })
		o.drain("q", "partly_stalled prefetch_full", "@.messages=2 @.consumers=1 @.stuck_consumers.length=1")
		o.check(native.Close(ctx))
		o.drain("q", "busy prefetch_full")
	})
}

func TestDrainWithAConsumerThatDoesNotRead(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		const messages = 48
		ch := o.amqp("/").Channel(1)
		ch.Queue("q")
		for range messages {
			ch.Put("", "q", strings.Repeat("x", 256<<10))
		}
		ch.ExpectDepth("q", messages)
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		advance(time.Second)
		o.drain("q", "busy consumer_not_reading")
		advance(drain.ReadWindow + 2*traffic.Interval)
		o.drain("q", "stalled consumer_not_reading", "@.consumers=1")
		for range messages {
			ch.Deliver()
		}
		o.drain("q", "empty")
	})
}

// Under a new leader, counters start again, but deliveries keep their age.
func TestDrainAfterAFailover(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.Declare(amqptest.Quorum("q"))
		for range 40 {
			ch.Put("", "q", "body")
		}
		ch.ExpectDepth("q", 40)
		ch.Consume("q", "before")
		advance(untilStuck)
		o.leader.Stop()
		advance(untilStuck)
		o.drain("q", "stalled unacknowledged", fmt.Sprint("drain.oldest_unacknowledged_ms>", (untilStuck*3/2).Milliseconds()))
		ch.Leave()
		o.drain("q", "stalled no_consumer")
		o.amqp("/").Channel(1).Consume("q", "after")
		o.drain("q", "draining")
	})
}

func TestDrainWithASingleActiveConsumer(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 2, amqp091.Map{"x-single-active-consumer": true})
		ch.Qos(1, false)
		ch.Consume("q", "active")
		first := ch.Deliver()
		ch.Consume("q", "standby")
		advance(untilStuck)
		o.drain("q", "stalled prefetch_full single_active_consumer", "@.consumers=1 drain.reasons.1.consumers=1")
		ch.Ack(first.Tag, false)
		ch.Ack(ch.Deliver().Tag, false)
		o.drain("q", "empty")

		o.backlog(ch, "handover", 1, amqp091.Map{"x-single-active-consumer": true})
		ch.Qos(0, false)
		ch.Consume("handover", "low")
		first = ch.Deliver()
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "handover", ConsumerTag: "high",
			Arguments: amqptest.Table(t, amqp091.Map{"x-priority": 1})})
		ch.Put("", "handover", "next")
		o.drain("handover", "busy single_active_consumer")
		ch.Ack(first.Tag, false)
		o.drain("handover", "draining")
	})
}

func TestDrainWithAHeldGroup(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		conn := o.amqp("/")
		holder, worker := conn.Channel(1), conn.Channel(2)
		o.backlog(holder, "q", 3, amqp091.Map{"x-group-key": "routing-key"})
		holder.Bind("q", "amq.fanout", "", nil)
		holder.Qos(1, false)
		holder.Consume("q", "holder")
		first := holder.Deliver()
		worker.Consume("q", "worker")
		o.drain("q", "busy group_held", "@.groups=1 @.messages=2 @.consumers=1")
		paced(func() {
			worker.Put("amq.fanout", "another group", "body")
			worker.Ack(worker.Deliver().Tag, false)
		})
		o.drain("q", "partly_stalled group_held prefetch_full", `@.stuck_consumers.0.consumer_tag="holder"`)
		advance(untilStuck)
		o.drain("q", "stalled group_held prefetch_full")
		holder.Call(&amqp091.BasicCancel{ConsumerTag: "holder"})
		o.drain("q", "stalled group_held")
		holder.Ack(first.Tag, false)
		o.drain("q", "draining")
	})
}

func TestDrainWithRequeuedMessages(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 1, amqp091.Map{"x-delayed-retry-min": 60000})
		ch.Consume("q", "retrying")
		ch.Nack(ch.Deliver().Tag, false, true)
		due := time.Now().Add(time.Minute)
		advance(untilStuck)
		at := time.UnixMilli(int64(o.drain("q", "waiting retry_pending", "@.messages=1").number("drain.reasons.0.next_retry")))
		if at.Sub(due).Abs() > time.Second {
			t.Errorf("the next retry is at %v, want %v", at, due)
		}
		advance(time.Until(due))
		o.drain("q", "draining")
		ch.Nack(ch.Deliver().Tag, false, true)
		o.drain("q", "waiting retry_pending")
		o.api.Must(http.MethodDelete, "/api/queues/%2F/q/contents", "")
		ch.Qos(1, true)
		ch.Put("", "q", "held")
		ch.Put("", "q", "waiting")
		o.drain("q", "busy channel_prefetch_full")

		ch = o.amqp("/").Channel(1)
		o.backlog(ch, "loop", 1, nil)
		ch.Consume("loop", "failing")
		paced(func() {
			for range 3 {
				ch.Nack(ch.Deliver().Tag, false, true)
			}
		})
		o.drain("loop", "stalled requeue_loop")
		ch.Put("", "loop", "next")
		ch.Ack(ch.Deliver().Tag, false)
		o.drain("loop", "draining")
	})
}

func TestDrainWithRetainedDeadLetters(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 1, amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed",
			"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
		rejected := ch.MustGet("q")
		advance(untilStuck)
		ch.Nack(rejected.Tag, false, false)
		o.drain("q", "stalled dead_letter_unroutable", "@.messages=1 @.next_retry>0")
		o.backlog(ch, "failed", 1, amqp091.Map{"x-max-length": 1, "x-overflow": "reject-publish"})
		advance(untilStuck)
		detail := o.drain("q", "stalled dead_letter_target_full").values["drain.reasons.0.detail"]
		if !strings.HasPrefix(fmt.Sprint(detail), "queue 'failed'") {
			t.Errorf("the detail %q does not start with the full queue", detail)
		}
		ch.Get("failed", true)
		advance(time.Minute)
		o.drain("q", "empty")
	})
}

func TestDrainDoesNotCountDeletedRetries(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 3, amqp091.Map{"x-delayed-retry-min": 60000})
		ch.Consume("q", "retrying")
		for _, tag := range []uint64{ch.Deliver().Tag, ch.Deliver().Tag, ch.Deliver().Tag} {
			ch.Nack(tag, false, true)
			advance(time.Second)
		}
		o.api.Must(http.MethodPost, "/api/queues/%2F/q/move", `{"target":"nowhere","next":2}`)
		ch.Call(&amqp091.BasicCancel{ConsumerTag: "retrying"})
		ch.Put("", "q", "new")
		o.drain("q", "stalled no_consumer retry_pending", "@.messages=2 drain.reasons.1.messages=1")
	})
}

func TestDrainOfRetryQueues(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		delaying := amqp091.Map{"x-message-ttl": 600000, "x-dead-letter-exchange": "amq.fanout"}
		o.backlog(ch, "argument", 2, delaying)
		o.drain("argument", "waiting ttl_pending", "@.messages=2 @.stuck=false @.next_retry>0")
		ch.Nack(ch.MustGet("argument").Tag, false, true) // as a tool does to look at it
		o.drain("argument", "waiting ttl_pending")

		o.api.Must(http.MethodPut, "/api/policies/%2F/p",
			`{"pattern":"^policy$","definition":{"message-ttl":600000,"dead-letter-exchange":""}}`)
		o.backlog(ch, "policy", 1, nil)
		o.drain("policy", "waiting ttl_pending")

		o.backlog(ch, "message", 0, amqp091.Map{"x-dead-letter-exchange": "amq.fanout"})
		o.api.Must(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"message","payload":"","payload_encoding":"string","properties":{"expiration":"1000"}}`)
		o.drain("message", "waiting ttl_pending")
		ch.Put("", "message", "never expires")
		advance(2 * time.Second)
		o.drain("message", "stalled no_consumer")

		o.backlog(ch, "discards", 1, amqp091.Map{"x-message-ttl": 600000})
		o.drain("discards", "stalled no_consumer")

		o.backlog(ch, "work", 1, delaying)
		ch.Consume("work", "crashes")
		ch.Deliver()
		ch.Leave()
		o.drain("work", "stalled no_consumer")
		o.leader.Stop()
		advance(3 * time.Second)
		o.drain("work", "stalled no_consumer")
		o.drain("policy", "waiting ttl_pending")
	})
}

func TestHolderOfDeadLettersIsMarked(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "dead", 0, nil)
		o.backlog(ch, "q", 1, amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		o.get("queues").expect("!0.holds_dead_letters !1.holds_dead_letters")
		ch.Nack(ch.MustGet("q").Tag, false, false)
		advance(time.Second)
		o.get("queues").expect("0.holds_dead_letters=true !1.holds_dead_letters")
		o.api.Must(http.MethodPost, "/api/queues/%2F/dead/move", `{"target":"first_queue"}`)
		o.get("queues").expect("!0.holds_dead_letters 1.messages=1 !1.holds_dead_letters")
	})
}
