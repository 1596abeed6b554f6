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
//
// ctx ends when Handle stops or fails, and when the delivery is lost, so that another worker may be
// running the same job. [context.Cause] then matches [ErrStaleDelivery] or, after a consumer timeout,
// [ErrCancelled]. An error that is returned after ctx has ended uses no attempt.
type Handler func(ctx context.Context, d *Delivery) error

// HandleOptions configure [Channel.Handle]. The zero value handles one delivery at a time.
type HandleOptions struct {
	// Concurrency is the maximum number of handlers running at once, up to [MaxPrefetch]; 0 means
	// 1. Above 1, deliveries are handled in no particular order, even within a message group.
	Concurrency int
	// StopTimeout is how long running handlers may continue after the context of Handle has ended,
	// before their own context is cancelled. The default is 0.
	StopTimeout time.Duration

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
	// lostHandlerTimeout limits how long a failed Handle waits for the handlers of lost deliveries. One
	// that hangs would otherwise hide the failure.
	lostHandlerTimeout = 5 * time.Second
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
// To stop, Handle cancels its consumer and requeues the deliveries that no handler has seen. It
// cancels the handlers' context, at once or after [HandleOptions.StopTimeout], and waits for the
// running handlers and for the broker to confirm their results. The stop uses no attempt. An exclusive
// or single active consumer, and that of a cursor, is cancelled only after its handlers have returned.
// Close the connection only afterwards. After a failure, Handle waits at most 5 s for a handler whose
// delivery is lost or has timed out.
//
// A delivery whose handler fails or panics is requeued after a short delay, during which others are
// handled. Retries are unlimited unless the queue has x-delivery-limit. Errors and panics go to the
// logger of [WithLogger]; without one, panics go to [slog.Default].
//
// Handle continues across reconnections, and starts no handler during one. A leader change or a
// pause of 10 s repeats no message. If a reconnection loses deliveries, they are delivered again,
// possibly while their first handler is still running; see [Loss].
//
// A stream without a cursor delivers each message once. Handle itself therefore repeats a failed
// call, with Redelivered set, until the handler succeeds or settles the delivery. The message counts
// towards the concurrency meanwhile.
//
// The prefetch starts at the concurrency. While handlers take less than 20 ms, it rises to at most
// [DefaultPrefetch]. After [Channel.Qos], it is that value or the concurrency, whichever is higher.
func (ch *Channel) Handle(ctx context.Context, queue string, o HandleOptions, handler Handler) error {
	if handler == nil {
		return fmt.Errorf("%w: the handler is nil", ErrPreconditionFailed)
	}
	if o.Concurrency < 0 || o.Concurrency > MaxPrefetch {
		return fmt.Errorf("%w: concurrency %d is not between 0 and %d", ErrPreconditionFailed, o.Concurrency, MaxPrefetch)
	}
	if o.StopTimeout < 0 {
		return fmt.Errorf("%w: the stop timeout %v is negative", ErrPreconditionFailed, o.StopTimeout)
	}
	concurrency := max(o.Concurrency, 1)
	consumer, err := ch.consume(ctx, queue, ConsumeOptions{Tag: o.Tag, Exclusive: o.Exclusive, Arguments: o.Arguments,
		Stream: o.Stream}, uint32(concurrency))
	if err != nil {
		return err
	}
	p := &handlerPool{
		ctx:          ctx,
		consumer:     consumer,
		handler:      handler,
		log:          ch.conn.o.log,
		began:        time.Now(),
		idle:         make(chan handlerContext, concurrency),
		inFlight:     make(chan struct{}, cap(consumer.buffer)+maxUnconfirmed),
		unsubscribed: make(chan struct{}),
	}
	for range concurrency {
		p.idle <- handlerContext{}
	}
	if consumer.tuned && concurrency < cap(consumer.buffer) {
		p.tuner = &prefetchTuner{lowest: concurrency, current: concurrency, highest: cap(consumer.buffer),
			apply: consumer.setPrefetch}
	}
	return p.run(o.StopTimeout)
}

// handlerPool is the state of one Handle call. Each delivery has a goroutine until it is settled.
type handlerPool struct {
	ctx      context.Context // of Handle
	consumer *Consumer
	handler  Handler
	log      *slog.Logger
	tuner    *prefetchTuner // nil if the prefetch is fixed
	began    time.Time      // durations since then need only the monotonic clock

	idle         chan handlerContext // one element for each further handler that may run
	inFlight     chan struct{}       // semaphore that limits the per-delivery goroutines
	unsubscribed chan struct{}       // closed once the consumer is cancelled, or after releaseTimeout

	work sync.WaitGroup // the per-delivery goroutines
	kept sync.WaitGroup // those whose delivery is not lost
}

func (p *handlerPool) run(stopTimeout time.Duration) error {
	ctx := p.ctx
	stopping, stop := context.WithCancelCause(ctx)
	handlers, abort := stopping, stop
	if stopTimeout > 0 {
		handlers, abort = context.WithCancelCause(context.WithoutCancel(ctx))
		defer abort(nil)
	}
	for d, h := p.next(stopping); d != nil; d, h = p.next(stopping) {
		h := h.renewed(handlers)
		if j := startJob(d, h.cancel, &p.kept); j != nil {
			p.work.Go(func() { p.handle(h, stopping, j) })
		} else {
			p.idle <- h
			<-p.inFlight
		}
	}
	err := p.consumer.Err()
	if ctx.Err() != nil {
		err = nil
	}
	stop(err)
	if err != nil {
		abort(err)
	} else if stopTimeout > 0 {
		defer time.AfterFunc(stopTimeout, func() { abort(context.Cause(ctx)) }).Stop()
	}
	if p.consumer.sole { // the next consumer must not start beside a running handler
		p.kept.Wait()
	}
	select {
	case <-p.consumer.release():
	case <-time.After(releaseTimeout):
	}
	close(p.unsubscribed)
	p.kept.Wait()
	p.awaitLostHandlers(err != nil)
	return err
}

// awaitLostHandlers waits for the remaining handlers, after a failure for at most lostHandlerTimeout.
func (p *handlerPool) awaitLostHandlers(failed bool) {
	if !failed {
		p.work.Wait()
		return
	}
	returned := make(chan struct{})
	go func() {
		p.work.Wait()
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(lostHandlerTimeout):
		p.consumer.ch.conn.o.alertLog().Error("handler ignores the end of its context", "queue", p.consumer.request.Queue)
	}
}

// next waits until another handler may run, and returns the next delivery, or nil once ctx or the
// consumer has ended. During the wait, deliveries stay in the consumer's buffer, where a
// reconnection discards lost ones.
func (p *handlerPool) next(ctx context.Context) (d *Delivery, h handlerContext) {
	select {
	case p.inFlight <- struct{}{}:
	case <-ctx.Done():
		return nil, h
	case <-p.consumer.ended:
		return nil, h
	}
	select {
	case h = <-p.idle:
	case <-ctx.Done():
		return nil, h
	case <-p.consumer.ended:
		return nil, h
	}
	if p.consumer.ch.conn.awaitLive(ctx, p.consumer.ended) == nil { // the deliveries may go to another consumer
		select { // a closed connection is about to end the consumer
		case <-p.consumer.ended:
		case <-ctx.Done():
		}
		return nil, h
	}
	if ctx.Err() != nil || p.consumer.Err() != nil { // check again: select picks at random among ready cases
		return nil, h
	}
	select {
	case d = <-p.consumer.deliveries:
	case <-ctx.Done():
	}
	return d, h
}

// handle calls the handler and settles the delivery, also after a panic or runtime.Goexit. stopping
// ends when Handle begins to stop.
func (p *handlerPool) handle(h handlerContext, stopping context.Context, j *job) {
	d, how := j.delivery, settleRequeue
	d.handled = true
	var err error
	defer func() {
		// The handler may have watched the context of Handle instead of its own.
		if how == settleRequeue && (h.ctx.Err() != nil || p.ctx.Err() != nil && errors.Is(err, p.ctx.Err())) {
			how = settleUnseen
		}
		j.returned()
		p.idle <- h
		p.settle(stopping, d, how)
		j.end()
		<-p.inFlight
	}()
	for err = p.call(h.ctx, d); err != nil; err = p.call(h.ctx, d) {
		if !d.once || !awaitRetry(stopping, d) {
			return
		}
		d.Redelivered = true
	}
	how = settleAck
}

var errPanicked = errors.New("the handler panicked")

// call runs the handler, and logs its failure.
func (p *handlerPool) call(ctx context.Context, d *Delivery) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = errPanicked
			p.consumer.ch.conn.o.alertLog().Error("handler panicked", "queue", d.Queue, "message_id", d.MessageID,
				"panic", value, "stack", string(debug.Stack()))
		}
	}()
	start := time.Since(p.began)
	err = p.handler(ctx, d)
	if p.tuner != nil {
		p.tuner.observe(time.Since(p.began) - start)
	}
	if err != nil {
		p.log.Warn("handler failed", "queue", d.Queue, "message_id", d.MessageID, "error", err)
	}
	return err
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
	if ctx.Err() != nil && !p.consumer.sole {
		// Wait until the consumer is cancelled. An earlier ack or requeue would make the broker
		// send another message, which an older node counts as a failed delivery.
		<-p.unsubscribed
	}
	// Do not log ErrPreconditionFailed. It means that a transaction already settled the delivery,
	// or that the consumer timed out, which Handle reports to its caller.
	if err := d.settleOnce(how); err != nil && !errors.Is(err, ErrPreconditionFailed) {
		p.log.Warn("could not settle a delivery; it may be redelivered", "queue", d.Queue, "message_id", d.MessageID, "error", err)
	}
}
