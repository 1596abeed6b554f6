package shovel_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const slots = 1024

// importUnreachable fills the slots with shovels of vhost a, whose dials end as fail decides.
func (s *site) importUnreachable(fail func(context.Context) error) {
	s.mu.Lock()
	s.links["127.0.0.1:42601"] = func(ctx context.Context) (net.Conn, error) { return nil, fail(ctx) }
	s.mu.Unlock()
	s.importShovels("a", slots+1, inToOut+`,"src-uri":"amqp:///a","reconnect-delay":0.1,
		"dest-uri":"amqp://127.0.0.1:42601?connection_timeout=86400000"`)
}

func TestFailingShovelsHoldNoSlotAndArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		var dials atomic.Int64
		s.importUnreachable(func(context.Context) error { dials.Add(1); return errors.New("down") })
		advance(3 * time.Second)
		dials.Store(0)
		advance(2 * time.Second)
		if n, lines := dials.Load(), s.log.Count("shovel failed"); n == 0 || n > 220 || lines > 40 {
			t.Errorf("%d dials in 2 s, and %d log lines", n, lines)
		}
		s.api.Must("PUT", "/api/parameters/shovel/a/s", definition("amqp:///a", "amqp:///a", inToOut))
		s.awaitBody("/api/shovels/vhost/a/s", `"state":"running"`)
	})
}

func TestSilentDestinationsLeaveSlotsForOtherVhosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.importUnreachable(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		s.awaitBody("/v1/problems", "waits for a slot")
		s.api.Expect("GET", "/api/shovels/a", "", 200, "waiting for a slot")
		s.api.Must("PUT", parameterPath, definition("amqp://", "amqp://", inToOut))
		s.awaitStatus(status{State: "running"})
	})
}

func TestHealthyShovelsYieldASlotToAnotherVhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.importShovels("a", slots, inToOut+`,"src-uri":"amqp:///a","dest-uri":"amqp:///a"`)
		s.awaitBody("/api/queues/a?columns=consumers", `"consumers":1024`)
		s.api.Must("PUT", parameterPath, definition("amqp://", "amqp://", inToOut))
		for round := range 2 {
			if round > 0 {
				s.crash(s.Leader())
			}
			s.awaitBody("/api/queues/a?columns=consumers", `"consumers":1023`)
			s.awaitBody("/v1/problems", `in vhost \"a\" waits for a slot`)
			s.awaitStatus(status{State: "running"})
		}
	})
}

func TestShovelsObeyTheLimitsOfTheirVhost(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		api := r.home.api
		r.home.AwaitFeatureLevel()
		api.Must("PUT", "/api/vhost-limits/%2F/max-shovels", `{"value":1}`)
		for _, c := range [][3]string{{"max-queues", "1", "queue limit"}, {"max-connections", "0", "connection limit"},
			{"max-bytes", "1", "refuses"}} {
			r.from.Fill("in", "0")
			api.Must("PUT", "/api/vhost-limits/%2F/"+c[0], `{"value":`+c[1]+`}`)
			r.start(`"dest-keep-route":true,"reconnect-delay":0.1`)
			r.home.awaitBody(statusPath, c[2])
			api.Expect("PUT", parameterPath+"2", definition("amqp://", "amqp://", inToOut), 400, "max-shovels")
			api.Must("DELETE", "/api/vhost-limits/%2F/"+c[0], "")
			r.home.awaitStatus(status{State: "running", Forwarded: 1})
			api.Must("DELETE", parameterPath, "")
			r.home.awaitStatus(status{State: "deleted"})
		}
		api.Must("PUT", "/api/vhost-limits/%2F/max-transaction-copies", `{"value":3}`)
		r.from.Fill("in", numbers(0, 50)...)
		r.start(`"reconnect-delay":0`)
		r.home.awaitStatus(status{State: "running", Forwarded: 50})
	})
}

func smallBudget(c *server.Config) {
	c.Memory = server.Divide(64 << 20)
	c.Memory.Live, c.Memory.InFlight = 1<<40, 1<<20 // all nodes share the test's heap
}

// Bodies of this size exceed the shovels' memory in smallBudget, and are delivered one at a time.
const storedSize = 1<<20 + 1024

func TestLargeLocalBodyIsInMemoryOnlyWhileItIsSent(t *testing.T) {
	onRoutes(t, []string{localPoll, local, push}, func(t *testing.T, r *route) {
		pool := r.home.Leader().Broker().DeliveryPool().(*connio.Pool)
		bodies := []string{strings.Repeat("a", storedSize), "small", strings.Repeat("b", storedSize)}
		r.from.Fill("in", bodies...)
		declare(t, r.to, "out", amqp091.Map{"x-overflow": "reject-publish"})
		r.destination.api.Must("PUT", "/api/policies/%2F/full", `{"pattern":"out","definition":{"max-length":0}}`)
		r.start(`"ack-mode":"no-ack"`)
		r.home.awaitStatus(status{State: "running", Flow: "flow"})

		r.home.Await("the share for deliveries", func() bool { return pool.TryAcquire(0, storedSize) })
		r.home.Await("the shovel to ask for it", func() bool { return pool.Contended(storedSize) })
		r.destination.api.Must("DELETE", "/api/policies/%2F/full", "")
		r.home.awaitBody("/v1/problems", "waits for memory")
		pool.Release(storedSize)
		r.home.awaitStatus(status{State: "running", Forwarded: len(bodies)})
		expectQueue(t, r.to, "out", bodies)
	}, smallBudget)
}

func TestLargeBodiesAreReadAgainFromAnyQueue(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		bodies := slices.Repeat([]string{strings.Repeat("a", storedSize)}, 2)
		for queue, arguments := range map[string]amqp091.Map{"stream": {"x-queue-type": "stream"},
			"limited": {"x-max-priority": int32(3), "x-max-length": int32(2)}, "expiring": {"x-message-ttl": int32(60_000)}} {
			declare(t, r.from, queue, arguments)
			r.from.Fill(queue, bodies...)
			r.define(`"src-queue":"` + queue + `","dest-queue":"out","src-delete-after":"queue-length"`)
			r.home.awaitStatus(status{State: "finished", Forwarded: len(bodies)})
			expectQueue(t, r.to, "out", bodies)
		}
	}, smallBudget)
}

// unread is a connection whose peer stops reading at the first large write.
type unread struct {
	net.Conn
	closed context.Context
	close  func()
	stuck  *atomic.Bool
}

func (u unread) Write(p []byte) (int, error) {
	if len(p) > 64<<10 && u.stuck.CompareAndSwap(false, true) {
		<-u.closed.Done()
	}
	return u.Conn.Write(p)
}

func (u unread) Close() error {
	defer u.close()
	return u.Conn.Close()
}

func TestStalledDestinationGivesUpTheShareForDeliveries(t *testing.T) {
	onRoutes(t, []string{push}, func(t *testing.T, r *route) {
		var stuck atomic.Bool
		r.home.mu.Lock()
		for address, dial := range r.home.links {
			r.home.links[address] = func(ctx context.Context) (net.Conn, error) {
				conn, err := dial(ctx)
				closed, cancel := context.WithCancel(t.Context())
				return unread{conn, closed, cancel, &stuck}, err
			}
		}
		r.home.mu.Unlock()
		bodies := []string{strings.Repeat("a", storedSize)}
		r.from.Queue("other")
		r.from.Fill("in", bodies...)
		r.from.Fill("other", bodies...)
		r.start(`"reconnect-delay":0`) // so that a heartbeat timeout would be final
		r.home.Await("the write", stuck.Load)
		expectQueue(t, r.from, "other", bodies)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		expectQueue(t, r.to, "out", bodies)
	}, smallBudget)
}

// trickle is a connection that takes a second for each large write, and so never counts as stalled.
type trickle struct {
	net.Conn
	began, closed *atomic.Int32
}

func (c trickle) Write(p []byte) (int, error) {
	if len(p) > 64<<10 {
		c.began.Add(1)
		advance(time.Second)
	}
	return c.Conn.Write(p)
}

func (c trickle) Close() error {
	c.closed.Add(1)
	return c.Conn.Close()
}

func TestSlowDestinationDelaysOnlyItsOwnVhost(t *testing.T) {
	onRoutes(t, []string{push}, func(t *testing.T, r *route) {
		var began, closed atomic.Int32
		r.home.mu.Lock()
		for address, dial := range r.home.links {
			r.home.links[address] = func(ctx context.Context) (net.Conn, error) {
				conn, err := dial(ctx)
				return trickle{conn, &began, &closed}, err
			}
		}
		r.home.mu.Unlock()
		r.from.Fill("in", strings.Repeat("a", 20<<20))
		r.start()
		r.home.Await("the write", func() bool { return began.Load() > 0 })

		pool, other := r.home.Leader().Broker().DeliveryPool().(*connio.Pool), &connio.Owner{Vhost: "b"}
		if !pool.TryAcquireFor(other, 0, 5<<20) {
			t.Fatal("a body that fits the reserve waits")
		}
		pool.ReleaseFor(other, 5<<20)
		r.home.Await("the turn of a larger body", func() bool { return pool.TryAcquireFor(other, 0, 10<<20) })
		if closed.Load() == 0 {
			t.Error("the shovel kept its turn until the end")
		}
	}, smallBudget, func(c *server.Config) { c.Memory.Budget = 96 << 20 }) // a share of 24 MiB and a reserve of 6
}
