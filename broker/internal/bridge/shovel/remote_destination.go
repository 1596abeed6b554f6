package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// confirmTimeout limits the wait for a batch's confirms while the server is not blocked.
	confirmTimeout = 5 * time.Minute
	// cautionPeriod is how long messages are sent one at a time after a nack. A server may accept a
	// message that is in flight behind one that it refuses, which changes their order.
	cautionPeriod = time.Minute
)

// remoteDestination publishes to another broker, with confirms.
type remoteDestination struct {
	remoteLink
	to         *spec.Destination
	confirming bool
	lastNack   time.Time
	answered   chan struct{} // capacity 1; signals that the batch has no open message

	mu     sync.Mutex
	flight flight // guarded by mu
}

func openRemoteDestination(ctx context.Context, dialer amqpclient.Dialer, u spec.URI,
	to *spec.Destination) (_ destination, err error) {
	d := &remoteDestination{to: to, answered: make(chan struct{}, 1)}
	d.conn, err = dialer.Open(ctx, u, d)
	return d, err
}

func (d *remoteDestination) blocked() bool { return d.conn.Blocked() }

func (d *remoteDestination) deferred() string { return "" }

func (d *remoteDestination) stalled() bool { return d.conn.WriteWait() >= stallTimeout/2 }

// Admit implements amqpclient.Handler. It admits only the returns that must be compared with the batch.
func (d *remoteDestination) Admit(m amqp091.Method, _, body int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return m.ID() == amqp091.BasicReturnID && d.flight.admitReturn(body)
}

// Message implements amqpclient.Handler.
func (d *remoteDestination) Message(m amqp091.Method, properties amqp091.PropertyBytes, body []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r, ok := m.(*amqp091.BasicReturn); ok {
		d.flight.matchReturn(r, properties, body)
	}
}

// Method implements amqpclient.Handler.
func (d *remoteDestination) Method(m amqp091.Method) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := &d.flight
	switch m := m.(type) {
	case *amqp091.BasicNack:
		f.settle(m.DeliveryTag, m.Multiple, rejected)
	case *amqp091.BasicAck:
		f.settle(m.DeliveryTag, m.Multiple, accepted)
	}
	if f.open == 0 {
		signal(d.answered)
	}
}

// send checks that dest-queue exists before and after a batch with CC or delay headers. The server
// confirms, and does not return, a message that it has only delayed or copied to other queues.
func (d *remoteDestination) send(ctx context.Context, batch []*message) error {
	if d.to.Queue == "" || !slices.ContainsFunc(batch, mayMissQueue) {
		return d.sendConfirmed(ctx, batch)
	}
	if err := d.checkQueue(ctx); err != nil {
		return err
	}
	err := d.sendConfirmed(ctx, batch)
	if missing := d.checkQueue(ctx); missing != nil {
		for _, m := range batch[slices.IndexFunc(batch, mayMissQueue):] {
			m.confirmed = false
		}
		if err == nil || errors.Is(err, errRefused) {
			return missing
		}
	}
	return err
}

func (d *remoteDestination) checkQueue(ctx context.Context) error {
	if _, err := d.count(ctx, d.to.Queue); err != nil {
		return fmt.Errorf("queue %q: %w", d.to.Queue, err)
	}
	return nil
}

func (d *remoteDestination) sendConfirmed(ctx context.Context, batch []*message) error {
	if !d.confirming {
		if _, err := amqpclient.Call[*amqp091.ConfirmSelectOk](ctx, d.conn, &amqp091.ConfirmSelect{}); err != nil {
			return err
		}
		d.confirming = true
	}
	if time.Since(d.lastNack) < cautionPeriod {
		batch = batch[:1]
	}
	d.mu.Lock()
	d.flight = d.flight.next(batch)
	select {
	case <-d.answered:
	default:
	}
	d.mu.Unlock()
	err := d.publish(ctx, batch)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flight.batch = nil
	var unrouted error
	for i, a := range d.flight.answers {
		if a == accepted || a == returned {
			unrouted = cmp.Or(unrouted, batch[i].confirm(d.to, a == accepted))
		}
	}
	switch code := serverCode(err); {
	case code == amqp091.PreconditionFailed, code == amqp091.ContentTooLarge, code == amqp091.FrameError:
		return unacceptable(err)
	case err != nil:
		return err
	case slices.Contains(d.flight.answers, rejected):
		d.lastNack = time.Now()
		return cmp.Or(unrouted, errRefused)
	}
	return unrouted
}

// mandatory reports whether the return of a message would prove that the destination has not stored it.
// A cancellation is never stored, and RabbitMQ's plugin for delays returns what it has stored.
func (d *remoteDestination) mandatory(m *message) bool {
	return !convert.IsCancellation(m.properties) && (m.exchange == "" || d.conn.IsWarren() || !mayBeDelayed(m))
}

// publish sends a batch and waits until all of it is answered.
func (d *remoteDestination) publish(ctx context.Context, batch []*message) error {
	list := make([]amqpclient.Publication, len(batch))
	for i, m := range batch {
		list[i] = amqpclient.Publication{Exchange: m.exchange, RoutingKey: m.routingKey,
			Mandatory: d.mandatory(m), Properties: m.properties, Body: m.body}
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() {
		_ = d.conn.Publish(ctx, list) // a failure ends the connection
		if batch[0].stored != nil {   // its memory must not wait for the confirm
			clear(list)
			batch[0].unreserve()
		}
	})
	for {
		select {
		case <-d.answered:
			return nil
		case <-d.life().Done():
			return context.Cause(d.life())
		case <-ctx.Done():
			return d.conn.Abort(ctx.Err())
		case <-time.After(confirmTimeout):
			if !d.blocked() {
				return d.conn.Abort(fmt.Errorf("no confirm within %v", confirmTimeout))
			}
		}
	}
}
