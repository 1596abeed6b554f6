package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// drivenQueue gets messages from all protocols. Until the final drain, only the clients of
	// Options.Driver consume it.
	drivenQueue          = "driven"
	drivenRequeuePercent = 10
)

// drivenClient is a client of Options.Driver. It keeps a connection to one node for as long as the
// cluster allows. It always publishes, because confirms show when the connection was last served.
type drivenClient struct {
	*agent
	driver  *driver.Driver
	options driver.Options
	node    int
	dial    func(ctx context.Context, name string, node int) (net.Conn, error)

	confirms, deliveries gapMeter
	connections          []amqpcheck.Connection // those that have ended
}

// startDriven starts two clients per node, one of which consumes. finish checks that all of them
// still make progress, stops them, and returns their connections.
func (r *run) startDriven() (finish func() []amqpcheck.Connection) {
	if r.Driver == nil {
		return func() []amqpcheck.Connection { return nil }
	}
	ctx, stop := context.WithCancel(r.publishing)
	var all []*drivenClient
	var meters []*gapMeter
	var running sync.WaitGroup
	for i := range 2 * clusterSize {
		c := &drivenClient{driver: r.Driver, node: i / 2, dial: r.cluster.dialAMQP,
			options: driver.Options{Queue: drivenQueue, Publishes: true}, confirms: gapMeter{protocol: r.Driver.Name, event: "confirms"},
			deliveries: gapMeter{protocol: r.Driver.Name, event: "deliveries"}}
		c.agent = r.newAgent(fmt.Sprintf("client%d-%s", i+1, r.Driver.Name), nil)
		c.options.User, c.options.Password = r.cluster.access.Credentials()
		all, meters = append(all, c), append(meters, &c.confirms)
		if i%2 == 1 {
			c.options.Prefetch, meters = [clusterSize]int{2, 20, 200}[c.node], append(meters, &c.deliveries)
		}
		running.Go(func() {
			for generation := 1; poll.Sleep(ctx, pollInterval); generation++ {
				c.connect(ctx, fmt.Sprintf("%s-%d", c.name, generation))
			}
		})
	}
	r.publishers.Go(running.Wait)
	return func() (connections []amqpcheck.Connection) {
		r.reportError("after healing: ", r.awaitProgress(ctx, meters))
		stop()
		running.Wait()
		var confirmed, delivered int
		for _, c := range all {
			connections = append(connections, c.connections...)
			confirmed, delivered = confirmed+c.confirms.count, delivered+c.deliveries.count
		}
		r.logf("%s: %d connections had %d confirms and %d deliveries", r.Driver.Name, len(connections), confirmed, delivered)
		return connections
	}
}

// connect uses one connection until any part of it fails or running is done, and records its end.
func (c *drivenClient) connect(running context.Context, name string) {
	now := time.Now()
	record := amqpcheck.Connection{Client: name, Node: c.node, Dialed: now, Served: now, Consumes: c.options.Prefetch > 0}
	ctx, end := context.WithCancelCause(running)
	defer end(nil)
	opening := time.AfterFunc(requestTimeout, func() { end(nil) })
	defer opening.Stop()
	socket, err := c.dial(ctx, name, c.node)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c.options.Name = name
	conn, err := c.driver.Open(ctx, socket, c.options)
	if err != nil {
		c.history.Note("connection %s could not be opened: %v", name, err)
		if closed, ok := errors.AsType[*driver.ClosedError](err); ok && closed.Code != amqp091.ConnectionForced {
			record.Opened = now
			c.recordEnd(record, err)
		}
		return
	}
	defer conn.Close()
	opening.Stop()
	record.Opened = time.Now()

	var parts sync.WaitGroup
	if record.Consumes {
		random := rand.New(rand.NewPCG(c.rand.Uint64(), 0))
		parts.Go(func() { end(c.receive(ctx, conn, random, now)) })
	}
	inFlight := make(chan drivenPublish, maxUnconfirmed)
	parts.Go(func() { end(c.send(ctx, conn, inFlight)); close(inFlight) })
	overdue := c.expect("confirm")
	defer overdue.Stop()
	for p := range inFlight {
		switch err := p.receipt(ctx); {
		case err == nil:
			record.Served = p.sent
			overdue.Reset(answerTimeout)
			c.confirms.observe()
			c.history.Confirmed(p.id)
		case errors.Is(err, driver.ErrRefused):
			c.reportUnexpected("message "+p.id, err)
		default:
			end(err)
		}
	}
	parts.Wait()
	c.recordEnd(record, context.Cause(ctx))
}

func (c *drivenClient) recordEnd(record amqpcheck.Connection, cause error) {
	record.Ended, record.Forced, record.Text = time.Now(), cause != context.Canceled, cause.Error()
	if closed, ok := errors.AsType[*driver.ClosedError](cause); ok {
		record.Code = closed.Code
	}
	c.connections = append(c.connections, record)
}

// expect returns a timer that reports a stalled connection, which a later fault could otherwise hide.
func (c *drivenClient) expect(event string) *time.Timer {
	name := c.options.Name
	return time.AfterFunc(answerTimeout, func() {
		c.history.Violation("connection %s is open, but has had no %s for %v", name, event, answerTimeout)
	})
}

type drivenPublish struct {
	id      string
	sent    time.Time
	receipt driver.Receipt
}

// send publishes at half the rate of the other publishers, but often enough for awaitProgress.
func (c *drivenClient) send(ctx context.Context, conn driver.Conn, inFlight chan<- drivenPublish) (err error) {
	interval := time.Duration(float64(time.Second) / max(c.rate/2, 20))
	for number := 1; poll.Sleep(ctx, interval); number++ {
		p := drivenPublish{id: c.history.Publishing(c.options.Name, number, drivenQueue), sent: time.Now()}
		if p.receipt, err = conn.Send(ctx, p.id, c.body(p.id)); err != nil {
			return err
		}
		inFlight <- p
	}
	return nil
}

// receive acknowledges or requeues each delivery.
func (c *drivenClient) receive(ctx context.Context, conn driver.Conn, random *rand.Rand, opened time.Time) error {
	overdue, acknowledged := c.expect("delivery"), map[string]bool{}
	defer overdue.Stop()
	for {
		d, err := conn.Receive(ctx)
		if err != nil {
			return err
		}
		overdue.Reset(answerTimeout)
		c.deliveries.observe()
		c.recordDelivery(c.options.Name, &clients.Delivery{ID: d.ID, Queue: drivenQueue, Body: d.Body, Redelivered: d.Redelivered, Opened: opened})
		if acknowledged[d.ID] {
			c.history.Violation("message %s was delivered again to %s, which had acknowledged it", d.ID, c.options.Name)
		}
		requeue := random.IntN(100) < drivenRequeuePercent
		if !requeue {
			acknowledged[d.ID] = true
			c.history.Settling(drivenQueue, d.ID, false)
		}
		if err := conn.Settle(ctx, requeue); err != nil {
			return err
		}
	}
}
