package shovel_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// unusualProperties has what decoding and encoding would change: unsorted and repeated headers,
// narrow integers, a priority of 0 and an empty string.
func unusualProperties() amqp091.PropertyBytes {
	var headers []byte
	for _, f := range []struct {
		name  string
		value any
	}{{"z", int8(1)}, {"a", []byte{0xff}}, {"z", uint16(2)}, {"f", float32(1.5)}} {
		headers, _ = amqp091.AppendField(headers, f.name, f.value)
	}
	return amqp091.PropertyBytes(nil).AppendWith(nil, amqp091.PropertyHeaders, headers).
		AppendWith(nil, amqp091.PropertyPriority, []byte{0}).AppendWith(nil, amqp091.PropertyType, []byte{})
}

func TestMessagesArriveUnchangedAndInOrder(t *testing.T) {
	onRoutes(t, everyRoute, func(t *testing.T, r *route) {
		r.from.Bind("in", "amq.direct", "key", nil)
		publish := &amqp091.BasicPublish{Exchange: []byte("amq.direct"), RoutingKey: []byte("key")}
		r.from.Raw(r.from.Message(nil, publish, unusualProperties(), nil))
		r.from.ExpectDepth("in", 1)
		bodies := slices.Concat(numbers(0, 40), []string{strings.Repeat("large", 300_000)}, numbers(40, 80))
		r.from.Fill("in", bodies[:60]...)
		r.start(`"src-prefetch-count":16,"dest-queue-args":{"x-max-length":1000}`)
		r.home.awaitStatus(status{State: "running", Forwarded: 61})
		r.from.Fill("in", bodies[60:]...)
		if got := r.home.awaitStatus(status{State: "running", Forwarded: 82}); got.Forwarded != 82 || got.Pending != 0 {
			t.Errorf("status %+v", got)
		}
		r.home.api.Expect("DELETE", "/api/shovels/vhost/%2F/s", "", 204, "")
		r.home.awaitStatus(status{State: "deleted", Forwarded: 82})

		declare(t, r.to, "out", amqp091.Map{"x-max-length": int64(1000)}) // fails unless equivalent
		first, wantRoute := r.to.Get("out", true), "/out"
		if strings.Contains(r.members, "keep-route") {
			wantRoute = "amq.direct/key"
		}
		if !bytes.Equal(first.Properties, unusualProperties()) || first.Exchange+"/"+first.Key != wantRoute {
			t.Errorf("got properties %x and route %s/%s", first.Properties, first.Exchange, first.Key)
		}
		expectQueue(t, r.to, "out", bodies)
		expectQueue(t, r.from, "in", nil)
	})
}

func TestDeleteAfterTakesNoMoreThanNeeded(t *testing.T) {
	onRoutes(t, everyRoute, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 13)...)
		r.start(`"src-delete-after":25,"src-prefetch-count":20`)
		r.home.awaitStatus(status{State: "running", Forwarded: 13}) // acknowledged although more are due
		r.from.Fill("in", numbers(13, 60)...)
		if got := r.home.awaitStatus(status{State: "finished"}); got.Forwarded != 25 {
			t.Errorf("status %+v", got)
		}
		r.home.api.Expect("GET", parameterPath, "", 404, "")
		r.home.api.Expect("GET", "/api/shovels", "", 200, "[]")
		if next := r.from.Get("in", true); next.Text() != "25" || next.Redelivered {
			t.Errorf("the next message is %s, redelivered: %v", next.Text(), next.Redelivered)
		}
		expectQueue(t, r.to, "out", numbers(0, 25))

		for _, want := range []int{34, 0} { // the same definition runs again
			r.start(`"src-delete-after":"queue-length","src-prefetch-count":7,"ack-mode":"no-ack"`)
			if got := r.home.awaitStatus(status{State: "finished"}); got.Forwarded != want {
				t.Errorf("status %+v, want %d messages", got, want)
			}
		}
		expectQueue(t, r.to, "out", numbers(26, 60))
	})
}

func TestQueueLengthWithFewerMessagesThanCounted(t *testing.T) {
	onRoutes(t, []string{local, pull, migration}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-max-length": 1, "x-overflow": "reject-publish"})
		r.from.Fill("in", numbers(0, 10)...)
		r.start(`"src-delete-after":"queue-length","src-prefetch-count":1`)
		r.home.awaitStatus(status{State: "running", Flow: "flow"})
		expectQueue(t, r.from, "in", numbers(2, 10))
		r.to.Get("out", true)
		if got := r.home.awaitStatus(status{State: "finished"}); got.Forwarded != 2 {
			t.Errorf("status %+v", got)
		}
	})
}

func TestFullDestinationKeepsOrderWithoutRequeues(t *testing.T) {
	onRoutes(t, []string{local, pull, migration, push}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-max-length": 5, "x-overflow": "reject-publish"})
		declare(t, r.from, "limited", amqp091.Map{"x-queue-type": "quorum", "x-delivery-limit": 0})
		r.from.Fill("limited", numbers(0, 30)...)
		r.define(`"src-queue":"limited","dest-queue":"out","reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "running", Flow: "flow", Reason: "full", Forwarded: 5})
		advance(3 * time.Second)
		r.to.Qos(1, false)
		r.to.Consume("out", "")
		for _, body := range numbers(0, 30) {
			r.to.Ack(r.to.ExpectBodies(body)[0].Tag, false)
		}
		r.home.awaitStatus(status{State: "running", Flow: "running", Forwarded: 30})
	})
}

func TestSmallMessageDoesNotOvertakeARefusedOne(t *testing.T) {
	onRoutes(t, []string{local, migration}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-max-length-bytes": 10, "x-overflow": "reject-publish"})
		r.from.Fill("in", "first", "too long", "a", "b")
		r.start()
		r.home.awaitStatus(status{State: "running", Flow: "flow", Forwarded: 1})
		r.to.ConsumeWith(&amqp091.BasicConsume{Queue: "out", NoAck: true})
		r.to.ExpectBodies("first", "too long", "a", "b")
	})
}

func TestDeletedDestinationLosesNothing(t *testing.T) {
	onRoutes(t, []string{local, migration, push}, func(t *testing.T, r *route) {
		r.to.Queue("out")
		r.start(`"dest-predeclared":true,"reconnect-delay":1`)
		r.home.awaitStatus(status{State: "running"})
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.from.Fill("in", numbers(0, 20)...)
		if got := r.home.awaitStatus(status{State: "terminated", Reason: "queue"}); got.Forwarded != 0 {
			t.Errorf("status %+v", got)
		}
		advance(3 * time.Second)
		r.to.Queue("out")
		r.home.awaitStatus(status{State: "running", Forwarded: 20})
		expectQueue(t, r.to, "out", numbers(0, 20))
	})
}

func TestDeletedSourceIsDeclaredAgain(t *testing.T) {
	onRoutes(t, []string{migration, local, pull}, func(t *testing.T, r *route) {
		r.start(`"reconnect-delay":1`)
		r.home.awaitStatus(status{State: "running"})
		r.from.Call(&amqp091.QueueDelete{Queue: "in"})
		r.home.awaitStatus(status{State: "terminated", Reason: "source"})
		r.home.awaitStatus(status{State: "running"})
		r.from.Fill("in", "again")
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
	})
}

func TestMessageThatIsTooLargeStaysInTheSource(t *testing.T) {
	onRoutes(t, []string{pull, migration}, func(t *testing.T, r *route) {
		large := strings.Repeat("x", 200_000)
		r.from.Fill("in", "0", "1", large, "3")
		r.start(`"reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "terminated", Reason: "200000 bytes exceeds", Forwarded: 2})
		advance(time.Second)
		if n := len(r.home.conns); n != 1 {
			t.Errorf("the shovel connected %d times", n)
		}
		expectQueue(t, r.to, "out", numbers(0, 2))
		expectQueue(t, r.from, "in", []string{large, "3"})
		r.home.api.Expect("DELETE", "/api/shovels/vhost/%2F/s/restart", "", 204, "")
		r.home.awaitStatus(status{State: "running", Forwarded: 2})
	}, func(c *server.Config) { c.AMQP.MaxMessage = 100_000 })
}

func TestMessageAboveTheMemoryBudgetStaysInTheSource(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.from.Fill("in", "0", strings.Repeat("x", 1<<20+1))
		r.start(`"reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "terminated", Reason: "for a memory budget of 1 MiB", Forwarded: 1})
		r.from.ExpectDepth("in", 1)
	}, func(c *server.Config) { c.Memory.Budget = 1 << 20 })
}

func TestMessageThatTheRemoteBrokerRejectsStopsTheShovel(t *testing.T) {
	onRoutes(t, []string{push}, func(t *testing.T, r *route) {
		r.from.Fill("in", "0")
		r.start(`"dest-publish-properties":{"user_id":"another"}`)
		r.home.awaitStatus(status{State: "terminated", Reason: "user_id"})
		expectQueue(t, r.from, "in", []string{"0"})
	})
}

func TestMemoryBoundsTheWindow(t *testing.T) {
	onRoutes(t, []string{local, localPoll, pull, migration}, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-max-length": 0, "x-overflow": "reject-publish"})
		r.from.Fill("in", slices.Repeat([]string{strings.Repeat("x", 100_000)}, 30)...)
		r.start(`"src-delete-after":"queue-length","reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "running", Flow: "flow"})
		advance(time.Second)
		if got := r.home.awaitStatus(status{State: "running"}); got.Pending == 0 || got.Pending > 11 {
			t.Errorf("status %+v, want at most 1 MiB pending", got)
		}
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.home.awaitStatus(status{State: "finished", Forwarded: 30})
		r.to.ExpectDepth("out", 30)
	}, func(c *server.Config) { c.Memory.InFlight = 2 << 20 })
}

func TestExchangesAndHeaders(t *testing.T) {
	onRoutes(t, []string{local, pull, push}, func(t *testing.T, r *route) {
		r.to.Bind(r.to.Queue("out"), "amq.direct", "a.b", nil)
		r.define(`"src-exchange":"amq.topic","src-exchange-key":"a.*","dest-exchange":"amq.direct"`,
			`"add-forward-headers":true,"dest-add-timestamp-header":true,"dest-publish-properties":{"app_id":"moved"}`)
		r.home.awaitStatus(status{State: "running"})
		r.from.Put("amq.topic", "a.unroutable", "dropped")
		r.from.PutWith("amq.topic", "a.b", "kept", amqp091.Properties{AppID: "old",
			Headers: amqp091.Map{"x-shovelled": []any{amqp091.Map{"shovel-name": "earlier"}}}})
		r.home.awaitStatus(status{State: "running", Forwarded: 1, Dropped: 1})
		var p amqp091.Properties
		if err := amqp091.DecodeProperties(r.to.MustGet("out").Properties, &p); err != nil {
			t.Fatal(err)
		}
		hops := p.Headers["x-shovelled"].([]any)
		last := hops[0].(amqp091.Map)
		if p.AppID != "moved" || p.Headers["x-shovelled-timestamp"] == nil || len(hops) != 2 || last["shovel-name"] != "s" ||
			last["src-exchange-key"] != "a.*" || strings.Contains(last["src-uri"].(string)+last["dest-uri"].(string), "@") {
			t.Errorf("properties %+v", p)
		}
	})
}

func TestKeepRouteRemovesTheSourcesDeliveryCount(t *testing.T) {
	onRoutes(t, []string{migration}, func(t *testing.T, r *route) {
		r.from.Declare(amqptest.Quorum("quorum"))
		r.from.PutWith("", "quorum", "redelivered", amqp091.Properties{Type: "t"})
		r.from.PutWith("", "quorum", "own header", amqp091.Properties{Headers: amqp091.Map{"x-delivery-count": 7}})
		r.from.ExpectDepth("quorum", 2)
		r.from.Nack(r.from.MustGet("quorum").Tag, false, true)
		r.from.ExpectDepth("quorum", 2)
		r.define(`"src-queue":"quorum","dest-queue":"out","src-delete-after":2`)
		r.home.awaitStatus(status{State: "finished"})
		for range 2 {
			d := r.to.MustGet("out")
			if d.Properties.Has(amqp091.PropertyHeaders) != (d.Text() == "own header") {
				t.Errorf("message %q has the properties %q", d.Text(), d.Properties)
			}
		}
	})
}

func TestPollingLeavesAnAutoDeleteQueue(t *testing.T) {
	onRoutes(t, []string{localPoll, migration}, func(t *testing.T, r *route) {
		r.from.Declare(&amqp091.QueueDeclare{Queue: "auto", AutoDelete: true})
		r.from.Fill("auto", "0", "1")
		r.define(`"src-queue":"auto","dest-queue":"out","src-delete-after":1`)
		r.home.awaitStatus(status{State: "finished"})
		expectQueue(t, r.from, "auto", []string{"1"})
	})
}

func TestShovelIntoItsOwnSourceLosesNothing(t *testing.T) {
	onRoutes(t, []string{local, localPoll}, func(t *testing.T, r *route) {
		r.from.Fill("in", numbers(0, 20)...)
		r.define(`"src-queue":"in","dest-queue":"in","src-prefetch-count":7,"src-delete-after":"queue-length"`)
		if got := r.home.awaitStatus(status{State: "finished"}); got.Forwarded != 20 {
			t.Errorf("status %+v", got)
		}
		expectQueue(t, r.from, "in", numbers(0, 20))
	})
}
