package resume

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// oneAttempt is a queue that drops a message at its first failure.
var oneAttempt = client.Queue{Name: "jobs", Durable: true, Arguments: map[string]any{"x-delivery-limit": 0}}

// nodeEvents are the ways in which Warren ends the connections of a node.
var nodeEvents = map[string]func(c *testCluster, node int){
	"stop":  func(c *testCluster, node int) { c.check(c.Stop(node)) },
	"crash": func(c *testCluster, node int) { c.Crash(node, 0) },
	"drain": func(c *testCluster, node int) {
		c.check(c.Server(node).Drain(c.t.Context()))
		c.check(c.Server(node).Revive())
	},
}

func (c *testCluster) awaitUnacked(admin *goClient, want uint64) {
	c.t.Helper()
	c.await(strconv.FormatUint(want, 10)+" unacknowledged jobs", func() bool {
		rows, err := admin.conn.Queues(admin.ctx, "jobs")
		return err == nil && rows[0].Unacknowledged == want
	})
}

func (c *testCluster) socketTo(r role, port string) net.Conn {
	socket, err := c.Net.Attach("client").Dial(c.t.Context(), c.host(r)+":"+port)
	c.check(err)
	c.t.Cleanup(func() { _ = socket.Close() })
	return socket
}

func TestEventsOfANodeUseNoAttempt(t *testing.T) {
	const total = 10
	workers := map[string]func(c *testCluster, r role){
		"AMQP": func(c *testCluster, r role) { c.connectTo(r).Consume("jobs", "") },
		"AMQP 1.0": func(c *testCluster, r role) {
			ctx := c.t.Context()
			conn, err := amqp.NewConn(ctx, c.socketTo(r, "5672"), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest")})
			c.check(err)
			session, err := conn.NewSession(ctx, nil)
			c.check(err)
			_, err = session.NewReceiver(ctx, "/queues/jobs", &amqp.ReceiverOptions{Credit: 50})
			c.check(err)
		},
		"STOMP": func(c *testCluster, r role) {
			_, err := io.WriteString(c.socketTo(r, "61613"), "CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\x00"+
				"SUBSCRIBE\nid:1\ndestination:/amq/queue/jobs\nack:client-individual\nprefetch-count:50\n\n\x00")
			c.check(err)
		},
	}
	for protocol, startWorker := range workers {
		for name, event := range nodeEvents {
			t.Run(protocol+" "+name, func(t *testing.T) {
				onCluster(t, func(t *testing.T, c *testCluster) {
					admin := c.dial("admin")
					defer admin.close()
					admin.fill(oneAttempt, total)
					for _, r := range []role{third, oldLeader} {
						startWorker(c, r)
						c.awaitUnacked(admin, total)
						event(c, c.nodes[r])
						c.awaitHealthy()
						c.awaitUnacked(admin, 0)
						if n := c.messages("jobs"); n != total {
							t.Fatalf("%d of %d jobs remain", n, total)
						}
					}
				}, func(c *server.Config) { c.STOMP.Addr = c.Cluster.NodeID + ":61613" })
			})
		}
	}
}

func TestCrashOfAWorkerUsesAnAttemptOfEveryJob(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		queueOf(ch, "jobs", 3, amqp091.Map{"x-delivery-limit": int32(0)})
		subscribe(ch, "jobs", 2, "1", "2")
		ch.Cut()
		c.expectStored("jobs", 1)
	})
}

// untilCancelled is a handler that runs until its context ends.
func untilCancelled(ctx context.Context, _ *client.Delivery) error {
	<-ctx.Done()
	return ctx.Err()
}

// handleFor runs Handle, and stops it after a second.
func (g *goClient) handleFor(o client.HandleOptions, handler client.Handler) {
	ctx, cancel := context.WithTimeout(g.ctx, time.Second)
	defer cancel()
	if err := g.Handle(ctx, "jobs", o, handler); err != nil {
		g.c.t.Errorf("Handle on %s: %v", g.host, err)
	}
}

func TestStopOfHandleUsesNoAttempt(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		g := c.dial("worker")
		defer g.close()
		g.fill(oneAttempt, 20)
		g.handleFor(client.HandleOptions{Concurrency: 8}, untilCancelled)
		g.handleFor(client.HandleOptions{Concurrency: 8, StopTimeout: time.Second}, untilCancelled)
		if n := c.messages("jobs"); n != 20 {
			t.Errorf("%d of 20 jobs remain", n)
		}
		g.handleFor(client.HandleOptions{StopTimeout: time.Minute}, func(context.Context, *client.Delivery) error {
			c.pass(2 * time.Second)
			return errors.New("failed by itself")
		})
		if n := c.messages("jobs"); n != 19 {
			t.Errorf("%d jobs remain after one has failed during the stop, want 19", n)
		}
	})
}

func TestStoppingWorkerStaysActiveUntilItsJobEnds(t *testing.T) {
	for name, test := range map[string]struct {
		arguments map[string]any
		stream    client.StreamOptions
	}{
		"single active consumer": {arguments: map[string]any{"x-single-active-consumer": true}},
		"cursor": {map[string]any{"x-queue-type": "stream"},
			client.StreamOptions{Start: client.FromFirst(), Cursor: "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				active, next, jobs := c.dial("active"), c.dial("next"), new(jobLog)
				defer active.close()
				defer next.close()
				active.fill(client.Queue{Name: "jobs", Durable: true, Arguments: test.arguments}, 6)
				c.check(active.Qos(active.ctx, 3, false))
				options := client.HandleOptions{StopTimeout: time.Minute, Stream: test.stream}
				stop := active.work("jobs", options, jobs, 5*time.Second)
				c.pass(time.Second)
				defer next.work("jobs", options, jobs, 0)()
				c.pass(time.Second)
				stopped := make(chan struct{})
				go func() {
					defer close(stopped)
					stop()
				}()
				c.pass(time.Second)
				c.transferTo(newLeader)
				c.pass(time.Second)
				if got := jobs.list(); len(got) != 1 {
					t.Errorf("jobs %v have started while the first one runs", got)
				}
				<-stopped
				c.pass(time.Second)
				if got, want := jobs.list(), []string{"0", "1", "2", "3", "4", "5"}; !slices.Equal(got, want) {
					t.Errorf("got jobs %v, want %v", got, want)
				}
			})
		})
	}
}
