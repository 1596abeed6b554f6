//go:build deploy

package monitoring

import (
	"context"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// cluster is a cluster of warren processes. Its name is the value of the label warren_cluster.
type cluster struct {
	name  string
	nodes proctest.Cluster
	api   *adminapi.Client
}

func startCluster(t *testing.T, name string, size int) *cluster {
	nodes := proctest.Start(t, size)
	return &cluster{name, nodes, proctest.API(t, patience, nodes.HTTP()...)}
}

// startWithMetrics runs a command against the cluster, and returns the address of its metrics.
func (c *cluster) startWithMetrics(t *testing.T, args ...string) string {
	address, err := loopback.Addresses(1)
	check(t, err)
	command := &localcluster.Process{Name: args[0], Path: proctest.Binary(t), Dir: t.TempDir(),
		Args: append(args, "--timeout=1m", "--servers", c.nodes.Servers()[0], "--metrics-addr", address[0])}
	check(t, command.Start())
	t.Cleanup(func() { _ = command.Kill() })
	return address[0]
}

// killLeader returns the HTTP address of the node that it killed.
func (c *cluster) killLeader(t *testing.T) string {
	leader := c.awaitLeader(t)
	check(t, c.nodes.Processes()[leader].Kill())
	return c.nodes.HTTP()[leader]
}

func (c *cluster) awaitLeader(t *testing.T) (node int) {
	eventually(t, func() (err error) {
		node, err = c.nodes.Leader()
		return err
	})
	return node
}

// open declares a queue through a node, on a new connection that lasts until the end of the test.
func (c *cluster) open(t *testing.T, node int, queue string) *amqp.Channel {
	t.Helper()
	return c.openWith(t, node, queue, nil)
}

func (c *cluster) openWith(t *testing.T, node int, queue string, arguments amqp.Table) *amqp.Channel {
	t.Helper()
	var conn *amqp.Connection
	eventually(t, func() (err error) {
		conn, err = amqp.Dial(c.nodes.Access().AMQPURL(c.nodes.AMQP()[node]))
		return err
	})
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	check(t, ch.Confirm(false))
	check(t, ch.Qos(prefetch, 0, false))
	_, err = ch.QueueDeclare(queue, true, false, false, false, arguments)
	check(t, err)
	return ch
}

const prefetch = 10

// publish sends a message and waits for its confirm.
func publish(ctx context.Context, ch *amqp.Channel, queue string) error {
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, 100)})
	if err == nil {
		_, err = confirm.WaitContext(ctx)
	}
	return err
}

// fill adds messages to a queue.
func (c *cluster) fill(t *testing.T, queue string, messages int) {
	ch := c.open(t, 0, queue)
	for range messages {
		check(t, publish(t.Context(), ch, queue))
	}
}

// fillStream adds messages to a stream that retains ten of them, after creating the named cursors.
// The stream has no consumers.
func (c *cluster) fillStream(t *testing.T, stream string, messages int, cursors ...string) {
	ch := c.openWith(t, 0, stream, amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 1700})
	for _, name := range cursors {
		_, err := ch.Consume(stream, name, false, false, false, false, amqp.Table{"x-stream-cursor": name})
		check(t, err)
		check(t, ch.Cancel(name, false))
	}
	for range messages {
		check(t, publish(t.Context(), ch, stream))
	}
}

// hold starts a consumer that never acknowledges.
func (c *cluster) hold(t *testing.T, node int, queue string) {
	_, err := c.open(t, node, queue).Consume(queue, "", false, false, false, false, nil)
	check(t, err)
}

// load publishes and consumes up to 100 messages per second through a node, until the test ends or
// the connection fails.
func (c *cluster) load(t *testing.T, node int) {
	const queue = "work"
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // runs after the connection has closed
	ch := c.open(t, node, queue)
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	check(t, err)
	running.Go(func() {
		for d := range deliveries {
			_ = d.Ack(false) // fails only if the connection has closed
		}
	})
	running.Go(func() {
		for ticks := time.Tick(10 * time.Millisecond); publish(t.Context(), ch, queue) == nil; {
			<-ticks
		}
	})
}
