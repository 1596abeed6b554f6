package shovel_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func rejectAbove(length int) amqp091.Map {
	return amqp091.Map{"x-max-length": length, "x-overflow": "reject-publish"}
}

// limitSource replaces the queue "in" with a quorum queue that has a delivery limit.
func (r *route) limitSource(limit int, timeout time.Duration) {
	r.from.Call(&amqp091.QueueDelete{Queue: "in"})
	declare(r.t, r.from, "in", amqp091.Map{"x-queue-type": "quorum", "x-delivery-limit": limit,
		"x-consumer-timeout": timeout.Milliseconds()})
}

// countEveryRequeue makes a site count a shovel's requeues as failures, as RabbitMQ does.
func countEveryRequeue(c *server.Config) {
	c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelRequeue - 1))
}

// padded returns numbered bodies of about the given size.
func padded(first, end, size int) []string {
	list := numbers(first, end)
	for i := range list {
		list[i] += strings.Repeat(" ", size)
	}
	return list
}

// expectEach reads the queue "out" until every wanted body has arrived, and ignores duplicates. It
// calls pause after each of the first messages.
func (r *route) expectEach(want []string, first int, pause func()) {
	r.t.Helper()
	want = slices.Clone(want)
	for last := time.Now(); len(want) > 0; {
		d := r.to.Get("out", true)
		if d == nil {
			advance(50 * time.Millisecond)
			if time.Since(last) > 20*time.Second {
				r.t.Fatalf("%d messages are missing: %.4q", len(want), want)
			}
			continue
		}
		want = slices.DeleteFunc(want, func(body string) bool { return body == d.Text() })
		first--
		if first >= 0 {
			pause()
		}
		last = time.Now()
	}
}

func TestInterruptionsAtAFullDestinationStayWithinTheDeliveryLimit(t *testing.T) {
	for name, c := range map[string]struct {
		routes    []string
		timeout   time.Duration
		interrupt func(*route)
	}{
		"consumer timeout":  {[]string{local, pull, push}, 2 * time.Second, func(*route) { advance(3 * time.Second) }},
		"broken connection": {[]string{pull, migration}, time.Hour, func(r *route) { r.home.cutLinks() }},
	} {
		t.Run(name, func(t *testing.T) {
			onRoutesWith(t, countEveryRequeue, c.routes, func(t *testing.T, r *route) {
				r.limitSource(1, c.timeout)
				declare(t, r.to, "out", rejectAbove(2))
				r.from.Fill("in", numbers(0, 20)...)
				r.start(`"reconnect-delay":0.1`)
				r.home.awaitStatus(status{State: "running", Flow: "flow"})
				r.expectEach(numbers(0, 20), 4, func() {
					advance(1500 * time.Millisecond)
					c.interrupt(r)
				})
			})
		})
	}
}

func TestRestartingOrSilentDestinationRequeuesNothing(t *testing.T) {
	onRoutesWith(t, countEveryRequeue, []string{push}, func(t *testing.T, r *route) {
		r.limitSource(0, time.Hour)
		r.start(`"reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "running"})
		r.home.changeLinks(func(m *mutable) { m.silent.Store(true) })
		r.from.Fill("in", numbers(0, 20)...)
		if got := r.home.awaitStatus(status{State: "terminated", Reason: "destination"}); got.Forwarded != 0 {
			t.Errorf("status %+v", got)
		}
		r.expectEach(numbers(0, 20), 3, r.home.cutLinks)
	})
}

func TestShovelStopsWhenItsDeliveriesKeepReturning(t *testing.T) {
	onRoutesWith(t, countEveryRequeue, []string{local, pull}, func(t *testing.T, r *route) {
		r.limitSource(20, time.Second)
		declare(t, r.to, "out", rejectAbove(1))
		r.to.Fill("out", "other")
		r.from.Fill("in", "0")
		r.start(`"reconnect-delay":0.1`)
		for range 4 { // each confirm comes after the source's timeout
			advance(4 * time.Second)
			r.to.MustGet("out")
		}
		r.home.awaitStatus(status{State: "terminated", Reason: "requeued a message 4 times"})
		advance(time.Second)
		r.from.ExpectConsumers("in", 0)
		expectQueue(t, r.from, "in", []string{"0"})
	})
}

func withMemory(bytes int64) func(*server.Config) {
	return func(c *server.Config) { c.Memory.InFlight = bytes }
}

func TestPrefetchFollowsTheSizeOfMessages(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.from.Declare(&amqp091.QueueDeclare{Queue: "auto", AutoDelete: true})
		declare(t, r.to, "out", rejectAbove(2))
		bodies := padded(0, 30, 100_000)
		r.from.Fill("auto", bodies...)
		r.define(`"src-queue":"auto","dest-queue":"out","src-consumer-name":"mover"`)
		r.home.awaitStatus(status{State: "running", Flow: "flow", Forwarded: 2})
		advance(time.Second)
		if q := r.from.Look("auto"); q.MessageCount < 30-2-10 || q.MessageCount > 30-2-3 || q.ConsumerCount != 1 {
			t.Errorf("the source has %+v, want 3 to 10 messages taken by one consumer", q)
		}
		r.to.ConsumeWith(&amqp091.BasicConsume{Queue: "out", NoAck: true})
		r.to.ExpectBodies(bodies...)
	}, withMemory(2<<20))
}

func TestSourceIsReadWhileTheInboxIsFull(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.limitSource(0, time.Hour)
		declare(t, r.to, "out", rejectAbove(2))
		r.from.Fill("in", "0", "1")
		r.start(`"src-prefetch-count":32`)
		r.home.awaitStatus(status{State: "running", Forwarded: 2})
		large := padded(2, 32, 200_000)
		for _, body := range large {
			r.from.PutWith("", "in", body, amqp091.Properties{Type: "large"})
		}
		r.from.Put("", "in", "")
		r.home.Await("every delivery to be read", func() bool {
			return r.home.awaitStatus(status{State: "running"}).Pending == len(large)+1
		})
		r.to.ConsumeWith(&amqp091.BasicConsume{Queue: "out", NoAck: true})
		for _, d := range r.to.ExpectBodies(slices.Concat([]string{"0", "1"}, large, []string{""})...)[2:32] {
			if !d.Properties.Has(amqp091.PropertyType) {
				t.Fatalf("message %.3s has the properties %q", d.Text(), d.Properties)
			}
		}
	}, withMemory(2<<20))
}

func TestShovelDoesNotWaitForTheMemoryOfAStalledOne(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		declare(t, r.to, "full", rejectAbove(0))
		r.from.Fill(r.from.Queue("stalled"), strings.Repeat("x", 1<<20))
		r.home.api.Must("PUT", parameterPath+"2", definition(r.fromURI, r.toURI, `"src-queue":"stalled","dest-queue":"full"`))
		advance(2 * time.Second)
		r.from.Fill("in", "small", strings.Repeat("x", 100_000))
		r.start()
		if got := r.home.awaitStatus(status{State: "running", Forwarded: 2}); got.Reason != "" {
			t.Errorf("status %+v", got)
		}
		expectQueue(t, r.to, "out", []string{"small", strings.Repeat("x", 100_000)})
	}, withMemory(1<<20))
}

func TestOffsetHeaderDoesNotEndAnAutoDeleteSource(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.from.Declare(&amqp091.QueueDeclare{Queue: "auto", AutoDelete: true})
		for _, body := range numbers(0, 5) {
			r.from.PutWith("", "auto", body, amqp091.Properties{Headers: amqp091.Map{"x-stream-offset": 7}})
		}
		r.from.ExpectDepth("auto", 5)
		r.define(`"src-queue":"auto","dest-queue":"out"`)
		r.home.awaitStatus(status{State: "running", Forwarded: 5})
		expectQueue(t, r.to, "out", numbers(0, 5))
	})
}
