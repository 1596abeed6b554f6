package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/pipe"
)

type consume struct {
	target
	outputFlags
	Queue   string        `arg:"" help:"Queue or stream name."`
	Count   int           `placeholder:"N" help:"Stop after N messages (default: run until interrupted)."`
	NoAck   bool          `xor:"settle" help:"Acknowledge messages before printing them, unless --count is given; messages in flight may be lost."`
	Requeue bool          `xor:"settle" help:"Requeue all messages on exit instead of acknowledging them. Each uses an attempt, unlike with peek."`
	Wait    time.Duration `help:"Stop after this long without a message, and fail if --count was not reached."`
	streamFlags
}

// Run prints messages until --count or --wait is reached or the command is interrupted.
func (c *consume) Run(ctx context.Context, std Streams) error {
	switch {
	case c.Count < 0:
		return usageErrorf("--count %d: must be at least 1, or 0 for no limit", c.Count)
	case c.Wait < 0:
		return usageErrorf("--wait %v: must be positive", c.Wait)
	case c.Requeue && c.Count > client.MaxPrefetch:
		return usageErrorf("--count %d: --requeue supports at most %d messages", c.Count, client.MaxPrefetch)
	}
	stream, err := c.streamOptions()
	if err != nil {
		return err
	}
	return c.withConnection(ctx, func(conn *client.Connection) error {
		starting, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		ch, err := conn.Channel(starting)
		if err != nil {
			return c.explain(err)
		}
		if err := ch.Qos(starting, c.prefetch(), false); err != nil {
			return c.explain(err)
		}
		autoAck := c.NoAck && c.Count == 0 // see limitDeliveries
		consumer, err := ch.Consume(starting, c.Queue, client.ConsumeOptions{AutoAck: autoAck, Stream: stream})
		if err != nil {
			return c.explain(explainNotStream(err, c.Queue))
		}
		offset, isStream := consumer.StartOffset()
		if isStream && c.Offset == "" && c.Cursor == "" {
			_ = printLine(std.Err, "reading stream %s from offset %d; --offset selects earlier messages", c.Queue, offset)
		}
		out := newMessagePrinter(c.outputFlags, std.Out)
		out.ack, out.offsets = !autoAck && !c.Requeue, c.PrintOffset
		if autoAck || isStream && c.Cursor == "" { // waiting for the reader would keep no message
			out.pipe = nil
		}
		beforeAck := func(int) {}
		if c.Count > 0 && out.ack && !isStream {
			beforeAck = func(printed int) { c.limitDeliveries(ctx, ch, consumer, c.Count-printed) }
		}
		err = c.receive(ctx, consumer, out, beforeAck)
		if failed := out.flush(ctx); err == nil {
			err = failed
		}
		if errors.Is(err, pipe.ErrUnread) && c.Count == 0 { // an interrupt is the usual end
			err = nil
		}
		if failed := c.closeChannel(ctx, ch, consumer, out); err == nil {
			err = failed
		}
		return err
	})
}

// limitDeliveries keeps acknowledgements from fetching more than the remaining messages. Others would
// be marked as redelivered, and older nodes would count them towards the delivery limit.
func (c *consume) limitDeliveries(ctx context.Context, ch *client.Channel, consumer *client.Consumer, remaining int) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout)
	defer cancel()
	// These requests fail only with the connection, whose messages are then requeued anyway.
	if remaining == 0 {
		_ = consumer.Cancel(ctx)
	} else if remaining < int(c.prefetch()) {
		_ = ch.Qos(ctx, uint32(remaining), true)
	}
}

// closeChannel closes the channel and waits for the response, so that unacknowledged messages are
// back in their queue before the command exits.
func (c *consume) closeChannel(ctx context.Context, ch *client.Channel, consumer *client.Consumer, out *messagePrinter) error {
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Timeout)
	defer cancel()
	if len(out.pending) > 0 {
		_ = consumer.Cancel(closing) // if it fails, so does Close
		out.release(closing)
	}
	out.acks.flush()
	return c.explain(ch.Close(closing))
}

// prefetch returns the prefetch count, which never exceeds the number of messages to print.
func (c *consume) prefetch() uint32 {
	switch {
	case c.Requeue && c.Count == 0:
		return client.MaxPrefetch
	case c.Requeue:
		return uint32(c.Count)
	case c.Count == 0:
		return client.DefaultPrefetch
	}
	return uint32(min(c.Count, client.DefaultPrefetch))
}

// receive prints deliveries. Before out acknowledges any, it passes the number so far to beforeAck.
func (c *consume) receive(ctx context.Context, consumer *client.Consumer, out *messagePrinter, beforeAck func(printed int)) error {
	var idle <-chan time.Time
	var timer *time.Timer
	if c.Wait > 0 {
		timer = time.NewTimer(c.Wait)
		defer timer.Stop()
		idle = timer.C
	}
	for n := 0; c.Count == 0 || n < c.Count; n++ {
		if ctx.Err() != nil {
			return c.interrupted(n)
		}
		var d *client.Delivery
		select { // flush the output only when no delivery is waiting
		case d = <-consumer.Deliveries():
		default:
			if len(out.pending) > 0 {
				beforeAck(n)
			}
			if err := out.flush(ctx); err != nil {
				return err
			}
			out.acks.flush()  // the next delivery may depend on it
			if timer != nil { // time spent on a slow output does not count
				timer.Reset(c.Wait)
			}
			select {
			case d = <-consumer.Deliveries():
			case <-idle:
				if c.Count > 0 {
					return fmt.Errorf("received only %d of %d messages: none arrived for %v", n, c.Count, c.Wait)
				}
				return nil
			case <-ctx.Done():
				return c.interrupted(n)
			}
		}
		if d == nil {
			return c.explain(consumer.Err())
		}
		if err := out.print(d); err != nil {
			return err
		}
		if out.full() || n+1 == c.Count {
			beforeAck(n + 1)
			if err := out.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// interrupted returns the result of a command that is interrupted after n messages.
func (c *consume) interrupted(n int) error {
	if c.Count > 0 {
		return fmt.Errorf("interrupted after %d of %d messages", n, c.Count)
	}
	return nil
}

type get struct {
	target
	outputFlags
	Queue   string `arg:"" help:"Queue name."`
	Requeue bool   `help:"Requeue the message instead of acknowledging it. It uses an attempt, unlike with peek."`
}

// Run prints one message. It fails if the queue is empty.
func (g *get) Run(ctx context.Context, std Streams) error {
	return g.withChannel(ctx, func(request context.Context, ch *client.Channel) error {
		d, err := ch.Get(request, g.Queue, false)
		if err != nil {
			return explainStream(err, g.Queue, "which get cannot read: use warren consume with --offset and --count 1")
		}
		if d == nil {
			return fmt.Errorf("queue %s is empty", g.Queue)
		}
		out := newMessagePrinter(g.outputFlags, std.Out)
		out.exact = !g.JSON && !out.terminal
		if err = out.print(d); err == nil {
			err = out.flush(ctx)
		}
		// A slow output may have used up the time for the request.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.Timeout)
		defer cancel()
		if err != nil {
			out.release(ctx)
			return err
		}
		if g.Requeue {
			return d.Nack(ctx, true)
		}
		return d.Ack(ctx)
	})
}
