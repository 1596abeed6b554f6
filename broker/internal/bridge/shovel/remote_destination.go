package shovel

import (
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

// flight is the state of the batch that was sent last.
type flight struct {
	before   uint64 // the number of earlier publishes
	answers  []answer
	open     int // messages without an answer
	settled  int // length of the prefix that a multiple confirm has covered
	returned bool
}

type answer uint8

const (
	unanswered answer = iota
	accepted
	rejected
)

// settle records a confirm. Tags outside the batch are ignored.
func (f *flight) settle(tag uint64, multiple bool, a answer) {
	if multiple && tag == 0 {
		tag = f.before + uint64(len(f.answers))
	}
	if tag <= f.before || tag-f.before > uint64(len(f.answers)) {
		return
	}
	end := int(tag - f.before)
	start := end - 1
	if multiple {
		start, f.settled = f.settled, max(f.settled, end)
	}
	for i := start; i < end; i++ {
		if f.answers[i] == unanswered {
			f.answers[i] = a
			f.open--
		}
	}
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

// Admit implements amqpclient.Handler.
func (d *remoteDestination) Admit(m amqp091.Method, _, _ int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.flight.returned = d.flight.returned || m.ID() == amqp091.BasicReturnID
	return false
}

// Message implements amqpclient.Handler. No message is admitted.
func (d *remoteDestination) Message(amqp091.Method, amqp091.PropertyBytes, []byte) {}

// Method implements amqpclient.Handler.
func (d *remoteDestination) Method(m amqp091.Method) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := &d.flight
	switch m := m.(type) {
	case *amqp091.BasicNack:
		f.settle(m.DeliveryTag, m.Multiple, rejected)
	case *amqp091.BasicAck:
		a := accepted
		if f.returned { // a return precedes its message's ack, but does not say which that is
			a = rejected
		}
		f.settle(m.DeliveryTag, m.Multiple, a)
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
	d.flight = flight{before: d.flight.before + uint64(len(d.flight.answers)),
		answers: make([]answer, len(batch)), open: len(batch)}
	select {
	case <-d.answered:
	default:
	}
	d.mu.Unlock()
	err := d.publish(ctx, batch)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, a := range d.flight.answers {
		batch[i].confirmed = a == accepted
	}
	switch code := serverCode(err); {
	case code == amqp091.PreconditionFailed, code == amqp091.ContentTooLarge, code == amqp091.FrameError:
		return unacceptable(err)
	case err != nil:
		return err
	case d.flight.returned:
		return fmt.Errorf("queue %q: %w", d.to.Queue, errNoQueue)
	case slices.Contains(d.flight.answers, rejected):
		d.lastNack = time.Now()
		return errRefused
	}
	return nil
}

// publish sends a batch and waits until all of it is answered.
func (d *remoteDestination) publish(ctx context.Context, batch []*message) error {
	list := make([]amqpclient.Publication, len(batch))
	for i, m := range batch {
		list[i] = amqpclient.Publication{Exchange: m.exchange, RoutingKey: m.routingKey,
			Mandatory: d.to.Queue != "" && !convert.IsCancellation(m.properties), Properties: m.properties, Body: m.body}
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
