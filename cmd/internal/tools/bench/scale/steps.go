package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

const (
	pollInterval = 20 * time.Millisecond

	// concurrency is the number of requests in flight, which lets many share a log entry.
	concurrency = 1000

	// publishWindow is the largest number of publishes that wait for their confirms.
	publishWindow = 4096
)

// step is a part of a setup or a case.
type step = func(context.Context) error

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		if err := s(ctx); err != nil {
			return err
		}
	}
	return nil
}

// request makes the requests for object i on a channel.
type request func(ch *client.Channel, i int) error

// openWith opens a connection and makes the requests for 0 to n-1 on it. It uses many channels,
// because a channel waits for each request's commit before it starts the next.
func (c *cluster) openWith(ctx context.Context, n int, r request) (*client.Connection, error) {
	conn, _, err := c.open(ctx, vhost)
	if err != nil {
		return nil, err
	}
	channels := min(n, concurrency)
	return conn, bench.InParallel(channels, channels, func(first int) error {
		ch, err := conn.Channel(ctx)
		for i := first; i < n && err == nil; i += channels {
			err = r(ch, i)
		}
		return err
	})
}

// forEach makes the requests for 0 to n-1 on a temporary connection.
func (c *cluster) forEach(ctx context.Context, n int, r request) error {
	conn, err := c.openWith(ctx, n, r)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// pause waits for d, unless ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	poll.Sleep(ctx, d)
	return ctx.Err()
}

// eventually calls check until it succeeds. If ctx ends first, the error includes the last failure
// before that.
func eventually(ctx context.Context, check func() error) error {
	if err := poll.Until(ctx, pollInterval, check); err != nil {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return nil
}

func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	return nil
}

func queueName(i int) string { return fmt.Sprintf("queue-%07d", i) }

// declareQueues declares the first N queues.
func (c *cluster) declareQueues(ctx context.Context) error {
	return c.forEach(ctx, c.n, func(ch *client.Channel, i int) error {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: queueName(i), Durable: true})
		return err
	})
}

// inspect returns the state of a queue.
func inspect(ctx context.Context, ch *client.Channel, queue string) (client.QueueState, error) {
	return ch.DeclareQueue(ctx, client.Queue{Name: queue, Passive: true})
}

// awaitDeleted waits until a queue in vhost does not exist.
func (c *cluster) awaitDeleted(ctx context.Context, queue string) error {
	return eventually(ctx, func() error {
		if _, err := inspect(ctx, c.ch, queue); !errors.Is(err, client.ErrNotFound) {
			return errors.Join(fmt.Errorf("%s is not deleted", queue), err)
		}
		return nil
	})
}

// purge empties a queue, which must hold the given number of ready messages.
func (c *cluster) purge(ctx context.Context, queue string, want int) error {
	got, err := c.ch.Purge(ctx, queue)
	if err != nil {
		return err
	}
	return expect("messages in "+queue, int(got), want)
}

// publication is a message and its routing key.
type publication struct {
	key string
	client.Message
}

// publish publishes count messages, and returns the total number of queues that they reached.
func (c *cluster) publish(ctx context.Context, exchange string, count int, message func(int) publication) (routed int, err error) {
	confirms := make([]*client.Confirm, publishWindow)
	for i := range count + publishWindow {
		slot := &confirms[i%publishWindow]
		if *slot != nil {
			confirmation, err := (*slot).Wait(ctx)
			if err != nil {
				return 0, err
			}
			*slot, routed = nil, routed+int(confirmation.Routed)
		}
		if i < count {
			p := message(i)
			if *slot, err = c.ch.PublishAsync(ctx, exchange, p.key, p.Message); err != nil {
				return 0, err
			}
		}
	}
	return routed, nil
}

// smallBody returns 100 bytes that identify i.
func smallBody(i int) []byte { return fmt.Appendf(nil, "%0100d", i) }

// fillQueues adds one small message to each of the queues first to end-1.
func (c *cluster) fillQueues(ctx context.Context, first, end int) error {
	routed, err := c.publish(ctx, "", end-first, func(i int) publication {
		return publication{queueName(first + i), client.Message{Body: smallBody(first + i)}}
	})
	if err != nil {
		return err
	}
	return expect("messages routed", routed, end-first)
}

// take removes the first message of a queue, and returns its body.
func take(ctx context.Context, ch *client.Channel, queue string) ([]byte, error) {
	d, err := ch.Get(ctx, queue, true)
	switch {
	case err != nil:
		return nil, err
	case d == nil:
		return nil, fmt.Errorf("%s is empty", queue)
	}
	return d.Body, nil
}
