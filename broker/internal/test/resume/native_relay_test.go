package resume

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// dialPort connects a Go client that reaches only one published port, which leads to the node in
// behind. A dial to any other address fails with the result of others.
func (c *testCluster) dialPort(behind *atomic.Int32, others func(context.Context) error, options ...client.Option) *goClient {
	c.t.Helper()
	const port = "published:5670"
	g := &goClient{c: c, ctx: c.t.Context(), host: "outside"}
	ctx, cancel := context.WithTimeout(g.ctx, 3*time.Second)
	defer cancel()
	var err error
	g.conn, err = client.Dial(ctx, []string{port}, append(options,
		client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if address != port {
				return nil, others(ctx)
			}
			return g.connect(ctx, c.Addresses()[behind.Load()])
		}))...)
	c.check(err)
	g.Channel, err = g.conn.Channel(g.ctx)
	c.check(err)
	return g
}

func (c *testCluster) portOf(r role) *atomic.Int32 {
	behind := new(atomic.Int32)
	behind.Store(int32(c.nodes[r]))
	return behind
}

func refused(context.Context) error { return syscall.ECONNREFUSED }

func dropped(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestFollowerRelaysAClientThatCannotReachTheLeader(t *testing.T) {
	for name, others := range map[string]func(context.Context) error{"refused": refused, "dropped": dropped} {
		t.Run(name, func(t *testing.T) {
			onEachLeaderChange(t, func(t *testing.T, c *testCluster, change func()) {
				g := c.dialPort(c.portOf(third), others, c.failOnLoss())
				defer g.close()
				g.fill(client.Queue{Name: "q", Durable: true}, 1)
				d := c.next(g.consume("q", client.ConsumeOptions{}), "0")
				change()
				c.check(d.Ack(g.ctx))
				rows, err := g.conn.Connections(g.ctx, "")
				c.check(err)
				if host, _, _ := net.SplitHostPort(rows[0].Peer); host != g.host {
					t.Errorf("the leader sees the client at %q", rows[0].Peer)
				}
			})
		})
	}
}

func TestSessionOutlivesItsRelay(t *testing.T) {
	for name, event := range nodeEvents {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				port := c.portOf(third)
				g := c.dialPort(port, refused, c.failOnLoss())
				defer g.close()
				g.fill(client.Queue{Name: "q", Exclusive: true}, 1)
				d := c.next(g.consume("q", client.ConsumeOptions{}), "0")
				port.Store(int32(c.nodes[newLeader]))
				event(c, c.nodes[third])
				c.check(d.Ack(g.ctx))
			})
		})
	}
}

func TestOnlyACrashOfARelayedWorkerUsesAnAttempt(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		admin, g := c.dial("admin"), c.dialPort(c.portOf(third), refused, client.WithLossHandler(func(client.Loss) {}))
		defer admin.close()
		defer g.close()
		admin.fill(oneAttempt, 1)
		consumer := g.consume("jobs", client.ConsumeOptions{})
		c.next(consumer, "0")
		c.check(c.Server(c.nodes[third]).Drain(t.Context()))
		c.awaitUnacked(admin, 0)
		if leader := g.conn.Leader(); leader != "" {
			t.Errorf("the client is connected to the drained node, as %s", leader)
		}
		c.check(c.Server(c.nodes[third]).Revive())
		c.next(consumer, "0")
		g.absent.Store(true)
		g.reconnect()
		c.pass(100 * time.Millisecond)
		if n := c.messages("jobs"); n != 0 {
			t.Error("the job did not fail within 100 ms of its worker's crash")
		}
	})
}

func TestDrainedNodeDoesNotKeepGoClients(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker", c.failOnLoss())
		defer g.close()
		g.fill(client.Queue{Name: "q", Exclusive: true}, 1)
		d := c.next(g.consume("q", client.ConsumeOptions{}), "0")
		c.check(c.Server(c.nodes[newLeader]).Drain(t.Context()))
		c.transferTo(newLeader) // as an election can
		c.pass(5 * time.Second)
		if at := g.conn.Leader(); at == "" || at == c.Addresses()[c.nodes[newLeader]] {
			t.Errorf("the client is connected to %q, want a node that is not drained", at)
		}
		c.check(d.Ack(g.ctx))
	})
}

// The drained node answers, but the leader has ended the session by then.
func TestHandlerEndsIfNoNodeRelaysIt(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dialPort(c.portOf(third), refused, client.WithLossHandler(func(client.Loss) {}))
		defer g.close()
		g.fill(client.Queue{Name: "q", Durable: true}, 1)
		causes, stop := g.watchHandler("q")
		defer stop()
		drained := c.Server(c.nodes[third])
		c.check(drained.Drain(t.Context()))
		c.pass(15500 * time.Millisecond)
		if len(causes) != 1 {
			t.Error("the handler still runs")
		}
		c.check(drained.Revive())
	})
}
