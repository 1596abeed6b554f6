package shovel_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestFullQueueOfAnExchangeStopsOthersOnlyAtThePrefetchCount(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		declare(t, r.to, "audit", amqp091.Map{"x-max-length": 5, "x-overflow": "reject-publish"})
		r.to.Bind("audit", "amq.fanout", "", nil)
		r.to.Bind(r.to.Queue("out"), "amq.fanout", "", nil)
		r.from.Fill("in", numbers(0, 60)...)
		r.define(`"src-queue":"in","dest-exchange":"amq.fanout","src-prefetch-count":20,"reconnect-delay":0.1`)
		advance(time.Second)
		expectQueue(t, r.to, "out", numbers(0, 25))
		r.home.awaitStatus(status{State: "running", Flow: "flow", Reason: `because queue "audit" is full`, Forwarded: 25})
		r.home.Await("the problem", func() bool { return strings.Contains(r.home.api.Do("GET", "/v1/problems", "").Body, "audit") })
		r.home.api.Expect("DELETE", "/api/shovels/vhost/%2F/s/restart", "", 204, "")
		r.home.awaitStatus(status{State: "running", Flow: "flow"})
		r.to.Qos(1, false)
		r.to.Consume("audit", "")
		for _, body := range numbers(0, 60) {
			r.to.Ack(r.to.ExpectBodies(body)[0].Tag, false)
		}
		r.home.awaitStatus(status{State: "running", Flow: "running", Forwarded: 60})
		expectQueue(t, r.to, "out", numbers(25, 60))
	})
}
