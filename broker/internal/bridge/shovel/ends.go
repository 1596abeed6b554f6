package shovel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// link is a connection to a vhost, in this cluster or another broker.
type link interface {
	// vhost returns the number of a local vhost, or 0.
	vhost() uint64
	// count returns the number of ready messages in a queue, or errNoQueue.
	count(ctx context.Context, queue string) (uint64, error)
	// declare creates a durable queue, and returns its name. The broker generates one for "".
	declare(ctx context.Context, queue string, arguments amqp091.Table) (string, error)
	// close returns nil if the broker has processed all acknowledgements.
	close(ctx context.Context) error
}

// source is a link that delivers messages into an inbox, and reports its failure there.
type source interface {
	link
	bind(ctx context.Context, queue, exchange, key string) error
	// inspect returns what is known about a queue without a request, and for a local stream its next
	// offset and its queue number.
	inspect(queue string) (kind sourceKind, end, number uint64)
	consume(ctx context.Context, queue string, prefetch int, arguments amqp091.Table) error
	// cancel ends what consume began, without waiting. The inbox is paused after the last delivery.
	cancel(ctx context.Context) error
	// get takes up to n messages. It returns how many it took and how many are left in the queue.
	get(ctx context.Context, queue string, n int) (taken, left int, err error)
	// ack acknowledges deliveries. A local queue puts those that are marked in dropped into the trash.
	ack(ctx context.Context, tags []uint64, dropped map[uint64]bool) error
}

// destination is a link that accepts messages.
type destination interface {
	link
	// send publishes the first messages of a batch, at least one, and marks those that are
	// confirmed. After an error other than errRefused, the destination must be closed.
	send(ctx context.Context, batch []*message) error
	// blocked reports whether an alarm would make send wait.
	blocked() bool
	// stalled reports whether a send that has lasted stallTimeout is making no progress.
	stalled() bool
	// deferred names a full queue for which confirmed messages wait, or returns "".
	deferred() string
	// life ends when the link fails, with the failure as its cause.
	life() context.Context
}

var (
	errNoQueue      = errors.New("the queue does not exist")
	errUnavailable  = fmt.Errorf("%w or is unavailable", errNoQueue)
	errVhostRefused = errors.New("open the vhost")
	errRefused      = errors.New("the destination refuses messages, probably because a queue is full")
)

// refusal is errRefused with a known cause.
type refusal string

func (r refusal) Error() string { return "the destination refuses messages, because " + string(r) }
func (r refusal) Unwrap() error { return errRefused }

// fatalError is a failure that a retry cannot cure, so it stops the shovel.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

func isFatal(err error) bool {
	_, fatal := errors.AsType[fatalError](err)
	return fatal
}

// unacceptable returns the error for a message that can never be forwarded.
func unacceptable(reason error) error {
	return fatalError{fmt.Errorf("a message cannot be forwarded and stays in the source; "+
		"remove it or the cause, then restart the shovel or link: %w", reason)}
}

// ensureQueue declares an end's queue unless it exists, whatever its arguments. It returns the
// number of ready messages and, even with an error, whether the queue was certainly missing.
func ensureQueue(ctx context.Context, l link, e *spec.End) (n uint64, missing bool, err error) {
	n, err = l.count(ctx, e.Queue)
	missing = errors.Is(err, errNoQueue) && !errors.Is(err, errUnavailable)
	if errors.Is(err, errNoQueue) && !e.Predeclared {
		_, err = l.declare(ctx, e.Queue, e.QueueArguments)
	}
	if err != nil {
		return 0, missing, fmt.Errorf("queue %q: %w", e.Queue, err)
	}
	return n, missing, nil
}

// openFirst returns a link to the first of the URIs that can be opened, or else the last error.
func openFirst[L link](uris []spec.URI, open func(spec.URI) (L, error)) (l L, u spec.URI, err error) {
	for _, u = range uris {
		if l, err = open(u); err == nil {
			return l, u, nil
		}
	}
	return l, u, fmt.Errorf("connect to %v: %w", u, err)
}

// sleep waits for d, or returns the error of ctx.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}
