package shovel_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func withHeaders(headers amqp091.Map) amqp091.Properties { return amqp091.Properties{Headers: headers} }

func cc(key string) amqp091.Properties { return withHeaders(amqp091.Map{"CC": []any{key}}) }

func hasHeader(d *amqptest.Delivery, name string) bool {
	_, found := d.Properties.Headers().Lookup(name)
	return found
}

func TestCCDoesNotLeadBackToTheSource(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.to.Bind(r.to.Queue("out"), "amq.direct", "out", nil)
		r.to.Bind("in", "amq.direct", "in", nil)
		for to, keepsHeader := range map[string]bool{`"dest-queue":"out"`: true,
			`"dest-exchange":"","dest-exchange-key":"out"`:           true,
			`"dest-exchange":"amq.direct","dest-exchange-key":"out"`: false, `"dest-exchange-key":"out"`: false} {
			r.from.Put("", "in", "before")
			r.from.PutWith("", "work", "copy", cc("in"))
			r.from.Fill("in", "after")
			r.define(`"src-queue":"in","src-delete-after":3`, to)
			r.home.Await("the shovel's end", func() bool { return r.home.api.Do("GET", parameterPath, "").Status == 404 })
			expectQueue(t, r.from, "in", nil)
			for _, body := range []string{"before", "copy", "after"} {
				if d := r.to.Get("out", true); d.Text() != body || hasHeader(d, "CC") != (keepsHeader && body == "copy") {
					t.Errorf("%s: got %q with %q, want %q", to, d.Text(), d.Properties, body)
				}
			}
		}
	})
}

func TestCCReachesNoOtherLocalQueue(t *testing.T) {
	onRoutes(t, []string{pull, migration}, func(t *testing.T, r *route) {
		r.to.Queue("payroll")
		r.from.PutWith("", "in", "0", cc("payroll"))
		r.from.PutWith("", "in", "1", withHeaders(amqp091.Map{"BCC": []any{"payroll"}}))
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 2})
		expectQueue(t, r.to, "out", numbers(0, 2))
		expectQueue(t, r.to, "payroll", nil)
	})
}

func TestCCDoesNotHideADeletedDestination(t *testing.T) {
	onRoutes(t, []string{local, push}, func(t *testing.T, r *route) {
		r.to.Queue("other")
		r.start(`"reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "running"})
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.from.PutWith("", "in", "0", cc("other"))
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", []string{"0"})
	})
}

func TestDelayDoesNotHideADeletedDestination(t *testing.T) {
	onRoutes(t, []string{pull, push}, func(t *testing.T, r *route) {
		r.source.api.Must("PUT", "/api/vhosts/%2F", `{"delay_header":"delayed-exchanges"}`)
		r.start(`"reconnect-delay":0.1`)
		r.home.awaitStatus(status{State: "running"})
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.from.PutWith("", "in", "0", withHeaders(amqp091.Map{"x-delay": 2000}))
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", nil)
		advance(3 * time.Second)
		expectQueue(t, r.to, "out", []string{"0"})
	})
}

// Other brokers store cancellations, and delays that are no numbers. Here the source gets them
// without a publish.
func TestStoredCancellationAndMalformedDelayAreForwardedAsMessages(t *testing.T) {
	onRoutes(t, everyRoute, func(t *testing.T, r *route) {
		s, err := r.source.Leader().Broker().Operate(broker.Client{}, "/")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		stored := []broker.Publication{
			{Body: []byte("cancel"), Properties: amqptest.Properties(t, withHeaders(amqp091.Map{"x-delay-cancel": "a"}))},
			{Body: []byte("soon"), Properties: amqptest.Properties(t, withHeaders(amqp091.Map{"x-delay": "soon"}))}}
		if _, err := s.Enqueue(t.Context(), "in", stored); err != nil {
			t.Fatal(err)
		}
		r.from.Fill("in", "after")
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		expectQueue(t, r.to, "out", []string{"cancel", "soon", "after"})
	})
}

func TestDelayDeduplicationAndGroupHeaders(t *testing.T) {
	onRoutes(t, []string{pull, migration}, func(t *testing.T, r *route) {
		publishes := r.members == "" // dest-keep-route appends to the queue instead
		declare(t, r.to, "out", amqp091.Map{"x-deduplication-header": "id", "x-group-key": "group"})
		// The source serves this delay, and negates the header.
		r.from.PutWith("", "in", "served", withHeaders(amqp091.Map{"x-delay": 3000}))
		r.from.ExpectDepth("in", 0)
		advance(4 * time.Second)
		for _, body := range []string{"first", "again"} {
			r.from.PutWith("", "in", body, withHeaders(amqp091.Map{"id": "a", "group": "g"}))
		}
		r.from.PutWith("", "in", "next", withHeaders(amqp091.Map{"id": "b", "group": "g"}))
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 4})
		want := []string{"next"}
		if !publishes {
			want = []string{"again", "next"}
		}
		if served, first := r.to.MustGet("out"), r.to.Get("out", false); served.Text() != "served" || first.Text() != "first" {
			t.Fatalf("got %q and %q", served.Text(), first.Text())
		}
		if d := r.home.channel().Get("out", true); d != nil {
			t.Errorf("another channel got %q while its group is busy", d.Text())
		}
		expectQueue(t, r.to, "out", want)
	})
}

func TestGroupsStayApartAndInOrder(t *testing.T) {
	onRoutes(t, everyRoute, func(t *testing.T, r *route) {
		declare(t, r.to, "out", amqp091.Map{"x-group-key": "group"})
		// The CC header takes a1 on another path through a local destination.
		r.from.PutWith("", "in", "a1", withHeaders(amqp091.Map{"group": "a", "CC": []any{"nowhere"}}))
		for _, body := range []string{"a2", "b1"} {
			r.from.PutWith("", "in", body, withHeaders(amqp091.Map{"group": body[:1]}))
		}
		r.start()
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		if d := r.to.Get("out", false); d.Text() != "a1" {
			t.Fatalf("got %q, want a1", d.Text())
		}
		expectQueue(t, r.destination.channel(), "out", []string{"b1"})
		expectQueue(t, r.to, "out", []string{"a2"})
	})
}
