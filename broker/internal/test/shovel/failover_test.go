package shovel_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	backlog = 240
	window  = 10
)

// startLoad fills the source and returns while the shovel is moving its messages.
func startLoad(r *route) {
	r.to.Queue("out")
	r.from.Fill("in", numbers(0, backlog)...)
	r.start(`"src-prefetch-count":10,"reconnect-delay":0.1`)
	for r.to.Look("out").MessageCount < backlog/6 {
		advance(100 * time.Microsecond)
	}
}

// expectAll waits for every message. Each must first arrive in order, and only some again.
func expectAll(t *testing.T, r *route, maxDuplicates int) {
	r.to.ConsumeWith(&amqp091.BasicConsume{Queue: "out", NoAck: true})
	want, duplicates := numbers(0, backlog), 0
	for next := 0; next < backlog; {
		switch body := r.to.Deliver().Text(); {
		case body == want[next]:
			next++
		case slices.Contains(want[:next], body):
			duplicates++
		default:
			t.Fatalf("got message %s before message %d", body, next)
		}
	}
	if duplicates > maxDuplicates {
		t.Errorf("%d duplicates, want at most %d", duplicates, maxDuplicates)
	}
}

// reconnect replaces the clients that a change of leader at home has disconnected.
func (r *route) reconnect() {
	if r.toURI == "amqp://" {
		r.to = r.home.channel()
	}
}

func TestFailoverLosesNothing(t *testing.T) {
	onRoutes(t, []string{local, pull, migration, push}, func(t *testing.T, r *route) {
		leader := r.home.Leader()
		startLoad(r)
		r.home.crash(leader)
		r.reconnect()
		expectAll(t, r, window)
		if got := r.home.awaitStatus(status{State: "running"}); got.Forwarded == 0 {
			t.Errorf("the new leader forwarded nothing: %+v", got)
		}
	})
}

func TestBrokenConnectionLosesNothing(t *testing.T) {
	onRoutes(t, []string{pull, migration, push}, func(t *testing.T, r *route) {
		startLoad(r)
		r.home.cutLinks()
		expectAll(t, r, window)
		if r.home.log.Count("shovel failed") == 0 {
			t.Error("the failure was not logged")
		}
	})
}

func TestGracefulStopsDuplicateNothing(t *testing.T) {
	onRoutes(t, []string{local, pull, migration, push}, func(t *testing.T, r *route) {
		leader, followers := r.home.Roles()
		startLoad(r)
		r.home.api.Must("DELETE", "/api/shovels/vhost/%2F/s/restart", "")
		r.start(`"src-prefetch-count":8`)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		leader.Stop()
		r.home.api = r.home.Client("admin", followers[0]).As(webtest.Root)
		r.reconnect()
		expectAll(t, r, 0)
	})
}

func TestAlarmHoldsMessagesAtTheSource(t *testing.T) {
	var used atomic.Uint64
	onRoutes(t, []string{migration}, func(t *testing.T, r *route) {
		r.start()
		r.home.awaitStatus(status{State: "running"})
		r.home.api.Expect("GET", "/api/connections", "", 200, "Shovel s (destination, vhost /)")
		used.Store(2 << 30)
		r.home.awaitStatus(status{State: "running", Flow: "blocked", Reason: "alarm"})
		r.from.Fill("in", "0", "1")
		advance(time.Second)
		if got := r.home.awaitStatus(status{State: "running"}); got.Forwarded != 0 || got.Pending != 2 {
			t.Errorf("status %+v", got)
		}
		used.Store(0)
		r.home.awaitStatus(status{State: "running", Flow: "running", Forwarded: 2})
	}, func(c *server.Config) {
		c.Broker.Watermarks = broker.Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 30}
	})
}

func TestNewLeaderMovesOnlyTheRestOfACount(t *testing.T) {
	for _, limit := range []string{"20", `"queue-length"`} {
		t.Run(limit, func(t *testing.T) {
			onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
				r.home.AwaitFeatureLevel()
				declare(t, r.to, "out", amqp091.Map{"x-max-length": 12, "x-overflow": "reject-publish"})
				r.from.Fill("in", numbers(0, 20)...)
				r.start(`"reconnect-delay":0.1,"src-prefetch-count":1,"src-delete-after":` + limit)
				r.home.awaitStatus(status{State: "running", Flow: "flow", Forwarded: 12})
				for _, body := range numbers(20, 40) {
					r.from.Put("", "in", body)
				}
				advance(time.Second)
				r.home.crash(r.home.Leader())
				r.reconnect()
				r.to.Call(&amqp091.QueueDelete{Queue: "out"})
				r.home.awaitStatus(status{State: "finished"})
				expectQueue(t, r.to, "out", numbers(12, 20))
				expectQueue(t, r.source.channel(), "in", numbers(20, 40))
			})
		})
	}
}
