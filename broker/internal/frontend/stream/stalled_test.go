package stream_test

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// stallingSocket reads nothing more while stalled is set.
type stallingSocket struct {
	net.Conn
	stalled *atomic.Bool
}

func (s stallingSocket) Read(b []byte) (int, error) {
	for s.stalled.Load() {
		pass(100 * time.Millisecond)
	}
	return s.Conn.Read(b)
}

// connectStalling connects with a heartbeat interval in seconds.
func (c *cluster) connectStalling(n *nodetest.Node, heartbeat uint32, stalled *atomic.Bool) *client {
	a := &client{streamtest.New(stallingSocket{c.Dial(n.StreamAddr()), stalled}, time.Minute), c, n}
	c.Cleanup(func() { stalled.Store(false); a.Abort() })
	c.ok(a.Authenticate(webtest.Root, webtest.Password))
	a.Write(frame.Begin(nil, frame.Tune).Uint32(0).Uint32(heartbeat).End())
	c.ok(a.named(frame.Open, "/"))
	return a
}

func withBudget(bytes int) func(*server.Config) {
	return func(s *server.Config) { s.Broker.MaxInFlight = bytes }
}

func TestStalledSubscriptionsStayWithinTheBudget(t *testing.T) {
	const connections, subscriptions, size, budget, socketBuffer = 10, 40, 100_000, 4 << 20, 1 << 20
	slowReads := func(s *server.Config) { // so that the reads of all subscriptions can overlap
		s.Cluster.Files = vfs.Hook(s.Cluster.Files, func(op vfs.Op, _ string, size int, call func(int) error) error {
			if op == vfs.OpRead {
				pass(time.Millisecond)
			}
			return call(size)
		})
	}
	run(t, func(c *cluster, a *client) {
		var stalled atomic.Bool
		var clients []*client
		for range connections {
			b := c.connectStalling(a.node, 0, &stalled)
			for id := range uint8(subscriptions) {
				c.ok(b.Subscribe(id, "s", first, 0))
			}
			clients = append(clients, b)
		}
		c.write("s", numbered(10, size)...)
		c.AwaitConvergence()
		c.ok(a.node.Node().Snapshot())
		stalled.Store(true)
		for _, b := range clients {
			for id := range uint8(subscriptions) {
				b.Credit(id, 10)
			}
		}
		pass(5 * time.Second)
		buffered := int(c.Leader().Broker().Stats().Deliveries)*size - connections*socketBuffer
		if limit := budget + connections*2*size; buffered < budget/2 || buffered > limit {
			c.Fatalf("the node buffers %d bytes, want %d to %d", buffered, budget/2, limit)
		}
		stalled.Store(false)
		for _, b := range clients {
			for range subscriptions * 10 {
				equal(c, b.next().Key, frame.Deliver)
			}
		}
	}, withBudget(budget), slowReads)
}

func TestHeartbeatsKeepASlowConsumerWhileMemoryLasts(t *testing.T) {
	for name, test := range map[string]struct {
		heartbeat uint32
		beats     bool
		budget    int
		stays     bool
	}{
		"heartbeats":        {10, true, 64 << 20, true},
		"missed heartbeats": {10, false, 64 << 20, false},
		"no heartbeats":     {0, true, 64 << 20, false},
		"exhausted budget":  {10, true, 512 << 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster, a *client) {
				var stalled atomic.Bool
				want := numbered(40, 100_000)
				c.write("s", want...)
				b := c.connectStalling(a.node, test.heartbeat, &stalled)
				c.ok(b.Subscribe(0, "s", first, 0))
				stalled.Store(true)
				b.Credit(0, 100)
				for range 12 {
					pass(10 * time.Second)
					if test.beats {
						b.Write(frame.Begin(nil, frame.Heartbeat).End())
					}
				}
				stalled.Store(false)
				received := 0
				for received < len(want) && len((<-b.Events).Messages) > 0 {
					received++
				}
				equal(c, received == len(want), test.stays)
			}, withBudget(test.budget))
		})
	}
}
