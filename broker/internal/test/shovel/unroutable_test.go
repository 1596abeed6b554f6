package shovel_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const toDirect = `"src-queue":"in","dest-exchange":"amq.direct","dest-exchange-key":"typo"`

var waitsForTypo = status{State: "running", Flow: "flow", Reason: `exchange "amq.direct" routes the key "typo" to no queue`}

// startUnroutable starts a shovel with 20 messages whose routing key matches no binding.
func (r *route) startUnroutable(members ...string) {
	r.t.Helper()
	r.from.Fill("in", numbers(0, 20)...)
	r.define(append([]string{toDirect}, members...)...)
}

// expectDrops waits until the shovel has dropped the messages of startUnroutable.
func (r *route) expectDrops() {
	r.t.Helper()
	if got := r.home.awaitStatus(status{State: "running", Dropped: 20}); got.Forwarded != 0 || got.Dropped != 20 {
		r.t.Errorf("got the status %+v, want 20 dropped messages and none forwarded", got)
	}
}

func TestUnroutableMessagesWaitForABinding(t *testing.T) {
	onRoutes(t, []string{local, pull, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.startUnroutable()
		if got := r.home.awaitStatus(waitsForTypo); got.Forwarded != 0 {
			t.Errorf("got the status %+v, want no forwarded message", got)
		}
		r.home.Await("the problem", func() bool { return strings.Contains(r.home.api.Do("GET", "/v1/problems", "").Body, "typo") })
		r.home.api.Expect("DELETE", "/api/shovels/vhost/%2F/s/restart", "", 204, "")
		r.home.awaitStatus(waitsForTypo)
		advance(time.Minute)
		r.to.Bind(r.to.Queue("out"), "amq.direct", "typo", nil)
		expectArrivals(t, r.to, 20)
	})
}

func TestShovelWaitsForAQueueOfTheDefaultExchange(t *testing.T) {
	onRoutes(t, []string{local, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.startUnroutable(`"dest-exchange":"","dest-exchange-key":"out"`)
		r.home.awaitStatus(status{State: "running", Flow: "flow", Reason: `"out"`})
		r.to.Queue("out")
		expectArrivals(t, r.to, 20)
	})
}

func TestShovelDoesNotWaitForADuplicate(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.to.Call(&amqp091.ExchangeDeclare{Exchange: "once", Type: "x-message-deduplication",
			Arguments: amqptest.Table(t, amqp091.Map{"x-cache-size": int32(10)})})
		r.to.Bind(r.to.Queue("out"), "once", "", nil)
		for _, body := range []string{"0", "0", "1"} {
			r.from.PutWith("", "in", body, amqp091.Properties{Headers: amqp091.Map{"x-deduplication-header": body}})
		}
		r.define(`"src-queue":"in","dest-exchange":"once"`)
		r.home.awaitStatus(status{State: "running", Forwarded: 3})
		expectArrivals(t, r.to, 2)
	})
}

// The messages differ only in their headers and IDs, so a return's key and body do not identify one.
func TestStoredMessagesAreNotSentAgainWithUnroutableOnes(t *testing.T) {
	onRoutes(t, []string{local, pull, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.to.Bind(r.to.Queue("out"), "amq.headers", "", amqp091.Map{"kind": "0"})
		for i, id := range numbers(0, 60) {
			r.from.PutWith("", "in", "same", amqp091.Properties{MessageID: id, Headers: amqp091.Map{"kind": strconv.Itoa(i % 3 / 2)}})
		}
		r.from.ExpectDepth("in", 60)
		r.define(`"src-queue":"in","dest-exchange":"amq.headers"`)
		r.home.awaitStatus(status{State: "running", Flow: "flow", Reason: "amq.headers"})
		advance(time.Minute)
		r.to.Bind("out", "amq.headers", "", amqp091.Map{"kind": "1"})
		r.home.awaitStatus(status{State: "running", Forwarded: 60})
		var got []string
		for d := r.to.Get("out", true); d != nil; d = r.to.Get("out", true) {
			id, _ := amqp091.PropertyBytes(d.Properties).Value(amqp091.PropertyMessageID)
			got = append(got, string(id))
		}
		slices.Sort(got)
		if !slices.Equal(got, slices.Sorted(slices.Values(numbers(0, 60)))) {
			t.Errorf("got the IDs %q, want each of 0 to 59 once", got)
		}
	})
}

func TestDroppedMessagesAreCounted(t *testing.T) {
	onRoutes(t, []string{local, localPoll, pull, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.startUnroutable(`"dest-unroutable":"drop"`)
		r.expectDrops()
		if r.home.log.Count("level=WARN", "dropped a message", "typo") != 1 {
			t.Errorf("the log does not name the key once:\n%s", &r.home.log)
		}
		r.home.api.Must("DELETE", parameterPath, "")
		r.home.awaitStatus(status{State: "deleted"})
		r.from.ExpectDepth("in", 0)
	})
}

func TestDroppedMessagesOfALocalQueueGoToTheTrash(t *testing.T) {
	onRoutes(t, []string{local, localPoll, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.to.Bind(r.to.Queue("out"), "amq.headers", "", amqp091.Map{"keep": true})
		for i, body := range numbers(0, 20) {
			r.from.PutWith("", "in", body, amqp091.Properties{Headers: amqp091.Map{"keep": i%10 < 5}})
		}
		r.define(`"src-queue":"in","dest-exchange":"amq.headers","dest-unroutable":"drop"`)
		r.home.awaitStatus(status{State: "running", Forwarded: 10, Dropped: 10})
		r.home.api.Must("DELETE", parameterPath, "")
		r.home.awaitStatus(status{State: "deleted"})

		trash := r.home.Leader().Machine().Trash()
		if len(trash) != 1 || trash[0].Reason != "shovel_unroutable" {
			t.Fatalf("got the trash %+v, want one entry with the reason shovel_unroutable", trash)
		}
		r.home.api.Must("POST", fmt.Sprintf("/api/trash/%%2F/%d/restore", trash[0].ID), "{}")
		expectQueue(t, r.from, "in", slices.Concat(numbers(5, 10), numbers(15, 20)))
		expectQueue(t, r.to, "out", slices.Concat(numbers(0, 5), numbers(10, 15)))
	})
}

func TestShovelThatIsSetAgainWithoutItsModeWaits(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.define(toDirect, `"dest-unroutable":"drop"`)
		r.home.api.Expect("GET", "/api/shovels", "", 200, `"dest_unroutable":"drop"`)
		r.define(toDirect)
		r.home.api.Expect("GET", "/api/shovels", "", 200, `"dest_unroutable":"wait"`)
		advance(10 * time.Second)
		r.startUnroutable(`"reconnect-delay":1`)
		r.home.awaitStatus(waitsForTypo)
	})
}

func TestShovelsDropWithRabbitMQsDefaults(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.home.api.Must("PUT", "/api/global-parameters/"+fsm.RabbitMQDefaultsParameter, `{"value":true}`)
		r.startUnroutable()
		r.expectDrops()
		r.home.Await("the problem", func() bool {
			return strings.Contains(r.home.api.Do("GET", "/v1/problems", "").Body, "has dropped 20 messages")
		})

		// A shovel that is stored without a mode, as by an earlier release, keeps dropping.
		r.home.api.Must("DELETE", "/api/global-parameters/"+fsm.RabbitMQDefaultsParameter, "")
		r.define(toDirect, `"reconnect-delay":1`)
		advance(10 * time.Second)
		r.from.Fill("in", numbers(0, 20)...)
		r.expectDrops()
	})
}

// A leader of the previous release would refuse to run a shovel with the key.
func TestModeIsNotStoredDuringAnUpgrade(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.Await("feature level 28", func() bool { return r.home.Leader().Machine().FeatureLevel() == 28 })
		r.home.api.Expect("PUT", parameterPath, definition(r.fromURI, r.toURI, toDirect+`,"dest-unroutable":"wait"`),
			400, "feature level 29")
		r.startUnroutable()
		r.expectDrops()
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(28)) })
}

// RabbitMQ refuses a shovel with a key that it does not know.
func TestImportedShovelWaitsAndIsExportedWithoutItsMode(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.from.Fill("in", numbers(0, 20)...)
		r.home.api.Must("POST", "/api/definitions", r.definitionsFile(toDirect))
		r.home.awaitStatus(waitsForTypo)
		export := r.home.api.Must("GET", "/api/definitions", "").Body
		if strings.Contains(export, "dest-unroutable") {
			t.Errorf("the export has the mode: %s", export)
		}
		r.home.api.Expect("POST", "/api/definitions?report=true", export, 200,
			`"parameters":{"created":0,"updated":0,"unchanged":1`)
	})
}

// definitionsFile returns a file that defines the shovel "s".
func (r *route) definitionsFile(members string) string {
	return `{"parameters":[{"vhost":"/","component":"shovel","name":"s",` + definition(r.fromURI, r.toURI, members)[1:] + `]}`
}
