package shovel_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	deliveryLimit = 2
	interruptions = 2*deliveryLimit + 1 // also more than a shovel tolerates if they count
	restartPath   = "/api/shovels/vhost/%2F/s/restart"
)

// retrySource replaces the queue "in" with one that has a delivery limit and a long backoff.
func (r *route) retrySource() {
	r.source.AwaitFeatureLevel()
	r.from.Call(&amqp091.QueueDelete{Queue: "in"})
	declare(r.t, r.from, "in", amqp091.Map{"x-queue-type": "quorum", "x-delivery-limit": deliveryLimit,
		"x-delayed-retry-min": time.Hour.Milliseconds()})
}

func TestInterruptionsUseNoAttemptAndNoBackoff(t *testing.T) {
	transfer := func(s *site) {
		s.Client("admin", s.Leader()).As(webtest.Root).Must("POST", httpapi.TransferLeaderPath, "{}")
		s.Leader()
	}
	for name, c := range map[string]struct {
		routes    []string
		interrupt func(*route)
	}{
		"restart": {everyRoute, func(r *route) { r.home.api.Must("DELETE", restartPath, "") }},
		"deletion": {[]string{local, pull}, func(r *route) {
			r.home.api.Must("DELETE", parameterPath, "")
			r.start()
		}},
		"leader transfer":   {[]string{local, pull}, func(r *route) { transfer(r.home) }},
		"broken connection": {[]string{pull}, func(r *route) { r.home.cutLinks() }},
		"restart after a leader transfer at the source": {[]string{pull}, func(r *route) {
			transfer(r.source)
			r.home.api.Must("DELETE", restartPath, "")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, c.routes, func(t *testing.T, r *route) {
				r.retrySource()
				declare(t, r.to, "out", rejectAbove(2))
				r.from.Fill("in", numbers(0, 20)...)
				r.start(`"reconnect-delay":0.1`)
				r.expectEach(numbers(0, 20), interruptions, func() {
					advance(2 * time.Second)
					c.interrupt(r)
				})
			})
		})
	}
}

func TestConsumerTimeoutUsesNoAttempt(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.source.AwaitFeatureLevel()
		r.limitSource(0, time.Second)
		declare(t, r.to, "out", rejectAbove(2))
		r.from.Fill("in", numbers(0, 20)...)
		r.start(`"reconnect-delay":0.1`)
		r.expectEach(numbers(0, 20), interruptions, func() { advance(4 * time.Second) })
	})
}

func TestUnacceptableMessageStaysInTheSource(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.retrySource()
		bodies := padded(0, 2, 2000)
		r.from.Fill("in", bodies...)
		r.start()
		for range interruptions {
			advance(time.Second)
			r.home.awaitStatus(status{State: "terminated", Reason: "stays in the source"})
			r.home.api.Must("DELETE", restartPath, "")
		}
		advance(time.Second)
		expectQueue(t, r.from, "in", bodies)
	}, func(c *server.Config) { c.AMQP.MaxMessage = 1000 })
}

// Older feature levels cannot skip the backoff, and the oldest cannot skip the attempt either.
func TestRestartAtOlderFeatureLevels(t *testing.T) {
	for name, c := range map[string]struct {
		level uint16
		want  []string
	}{
		"with Requeue":    {fsm.LevelClients - 1, []string{"0"}},
		"without Requeue": {fsm.LevelRequeue - 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, []string{local}, func(t *testing.T, r *route) {
				r.home.AwaitFeatureLevel()
				r.limitSource(0, time.Hour)
				declare(t, r.to, "out", rejectAbove(0))
				r.from.Fill("in", "0")
				r.start()
				r.home.awaitStatus(status{State: "running", Flow: "flow"})
				r.home.api.Must("DELETE", parameterPath, "")
				advance(time.Second)
				r.home.api.Expect("GET", "/api/queues/%2F/in", "", 200, `"messages_unacknowledged":0`)
				expectQueue(t, r.from, "in", c.want)
			}, func(s *server.Config) { s.Cluster.MaxFeatureLevel = &c.level })
		})
	}
}
