package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

// Handler processes one delivery for [Channel.Handle]. Returning nil acknowledges the delivery, and
// returning an error requeues it. A handler may instead settle the delivery itself before it
// returns, for example with [Delivery.Reject] when a retry cannot succeed.
type Handler func(ctx context.Context, d *Delivery) error

// HandleOptions configure [Channel.Handle]. The zero value handles one delivery at a time.
type HandleOptions struct {
	// Concurrency is the maximum number of handlers running at once, up to [MaxPrefetch]; 0 means
	// 1. Above 1, deliveries are handled in no particular order, even within a message group.
	Concurrency int

	Tag       string         // consumer tag; generated when empty
	Exclusive bool           // require that the queue has no other consumer
	Arguments map[string]any // consumer arguments, such as x-priority
	Stream    StreamOptions  // what to read from a stream
}

const (
	// requeueDelay keeps a message that always fails from being retried in a busy loop.
	requeueDelay = 100 * time.Millisecond
	// releaseTimeout limits how long Handle waits for the broker to cancel the consumer. During a
	// memory or disk alarm, the cancel request can be stuck behind the channel's blocked publishes.
	// After the timeout, the cancellation completes in the background.
	releaseTimeout = 5 * time.Second
	// maxUnconfirmed is how many deliveries beyond the prefetch may wait for the broker to confirm
	// their acknowledgement. The broker sends the next delivery before it confirms.
	maxUnconfirmed = 1_024
)

// Handle consumes a queue and calls handler for each delivery. It blocks until ctx ends, and then
// returns nil, or until the consumer fails: with [ErrCancelled] if the queue is deleted, a consumer
// timeout expires or the read permission is revoked, and with [ErrClosed] if the channel or the
// connection is closed. If the consumer cannot start, Handle returns the same error as
// [Channel.Consume].
//
// Before it returns, Handle cancels the handlers' context, requeues the deliveries that no handler
// has seen, and waits for the running handlers and for the broker to confirm their results. Close
// the connection only afterwards, or their messages are delivered again.
//
// A delivery whose handler fails or panics is requeued after a short delay, during which others are
// handled. Retries are unlimited unless the queue has x-delivery-limit. Errors and panics go to the
// logger of [WithLogger]; without one, panics go to [slog.Default].
//
// Handle continues across reconnections and leader changes. Messages that were unacknowledged at
// that moment are delivered again, possibly while their first handler is still running.
//
// A stream without a cursor delivers each message once. Handle itself therefore repeats a failed
// call, with Redelivered set, until the handler succeeds or settles the delivery. The message counts
// towards the concurrency meanwhile.
//
// The prefetch is that of [Channel.Qos], raised to the concurrency if it is lower.
func (ch *Channel) Handle(ctx context.Context, queue string, o HandleOptions, handler Handler) error {
	if handler == nil {
		return fmt.Errorf("%w: the handler is nil", ErrPreconditionFailed)
	}
	if o.Concurrency < 0 || o.Concurrency > MaxPrefetch {
		return fmt.Errorf("%w: concurrency %d is not between 0 and %d", ErrPreconditionFailed, o.Concurrency, MaxPrefetch)
	}
	concurrency := max(o.Concurrency, 1)
	consumer, err := ch.consume(ctx, queue, ConsumeOptions{Tag: o.Tag, Exclusive: o.Exclusive, Arguments: o.Arguments,
		Stream: o.Stream}, uint32(concurrency))
	if err != nil {
		return err
	}
	p := &handlerPool{
		consumer:     consumer,
		handler:      handler,
		log:          ch.conn.o.log,
		running:      make(chan struct{}, concurrency),
		inFlight:     make(chan struct{}, cap(consumer.buffer)+maxUnconfirmed),
		unsubscribed: make(chan struct{}),
	}
	return p.run(ctx)
}

// handlerPool is the state of one Handle call. Each delivery has a goroutine until it is settled.
type handlerPool struct {
	consumer *Consumer
	handler  Handler
	log      *slog.Logger

	running      chan struct{} // semaphore that limits concurrent handler calls
	inFlight     chan struct{} // semaphore that limits the per-delivery goroutines
	unsubscribed chan struct{} // closed once the consumer is cancelled, or after releaseTimeout
}

func (p *handlerPool) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var work sync.WaitGroup
	for d := p.next(ctx); d != nil; d = p.next(ctx) {
		work.Go(func() { p.handle(ctx, d) })
	}
	err := p.consumer.Err()
	if ctx.Err() != nil {
		err = nil
	}
	cancel(err)
	select {
	case <-p.consumer.release():
	case <-time.After(releaseTimeout):
	}
	close(p.unsubscribed)
	work.Wait()
	return err
}

// next waits until another handler may run, and returns the next delivery, or nil once ctx or the
// consumer has ended. During the wait, deliveries stay in the consumer's buffer, where a
// reconnection discards stale ones.
func (p *handlerPool) next(ctx context.Context) *Delivery {
	for _, semaphore := range [...]chan struct{}{p.inFlight, p.running} {
		select {
		case semaphore <- struct{}{}:
		case <-ctx.Done():
			return nil
		case <-p.consumer.ended:
			return nil
		}
	}
	if ctx.Err() != nil || p.consumer.Err() != nil { // check again: select picks at random among ready cases
		return nil
	}
	select {
	case d := <-p.consumer.deliveries:
		return d
	case <-ctx.Done():
		return nil
	}
}

// handle calls the handler and settles the delivery, also after a panic or runtime.Goexit.
func (p *handlerPool) handle(ctx context.Context, d *Delivery) {
	d.handled = true
	how := settleRequeue
	defer func() {
		<-p.running
		p.settle(ctx, d, how)
		<-p.inFlight
	}()
	for !p.call(ctx, d) {
		if !d.once || !awaitRetry(ctx, d) {
			return
		}
		d.Redelivered = true
	}
	how = settleAck
}

// call runs the handler, and reports whether it succeeded.
func (p *handlerPool) call(ctx context.Context, d *Delivery) (ok bool) {
	defer func() {
		if value := recover(); value != nil {
			log := p.log
			if log == noLogger {
				log = slog.Default()
			}
			log.Error("handler panicked", "queue", d.Queue, "message_id", d.MessageID, "panic", value, "stack", string(debug.Stack()))
		}
	}()
	err := p.handler(ctx, d)
	if err != nil {
		p.log.Warn("handler failed", "queue", d.Queue, "message_id", d.MessageID, "error", err)
	}
	return err == nil
}

// awaitRetry waits until a failed handler may be called again. It returns false if the handler has
// settled the delivery, or if ctx ends.
func awaitRetry(ctx context.Context, d *Delivery) bool {
	d.ch.conn.mu.Lock()
	decided := d.decided
	d.ch.conn.mu.Unlock()
	if decided {
		return false
	}
	select {
	case <-time.After(requeueDelay):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (p *handlerPool) settle(ctx context.Context, d *Delivery, how int) {
	if how == settleRequeue {
		select {
		case <-time.After(requeueDelay):
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		// Wait until the consumer is cancelled. An earlier ack or requeue would make the broker
		// send another message, and requeueing that one would count as a failed delivery.
		<-p.unsubscribed
	}
	// Do not log ErrPreconditionFailed. It means that a transaction already settled the delivery,
	// or that the consumer timed out, which Handle reports to its caller.
	if err := d.settleOnce(how); err != nil && !errors.Is(err, ErrPreconditionFailed) {
		p.log.Warn("could not settle a delivery; it may be redelivered", "queue", d.Queue, "message_id", d.MessageID, "error", err)
	}
}
