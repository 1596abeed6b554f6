package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// bulkSize is the size of the messages in the backlogs of a Day.
const bulkSize = 64 << 10

// backlog is a run that publishes a fixed number of messages to one queue, and may consume them.
type backlog struct {
	*run
	queue   string
	clients *AMQP // connects to the nodes that stay up
	leader  *AMQP // connects to the node that is to lead the queue
}

func (d *dayRun) newBacklog(name string, bytes int64) *backlog {
	b := &backlog{queue: "warren-bench-" + name, clients: d.clientsOf(d.leader, d.follower), leader: d.clientsOf(d.leader)}
	load := large(bulkSize, 4)
	load.Backlog = int(bytes / bulkSize)
	b.run = newRun(Options{Load: load, Timeout: d.o.Timeout, Protocol: b.clients})
	b.begin, b.topology = time.Now(), Topology{Queues: []string{b.queue}}
	return b
}

func (b *backlog) bytes() int64 { return int64(b.o.Backlog) * bulkSize }

// control makes a request on the leader, within the timeout.
func (b *backlog) control(ctx context.Context, call func(*link) error) error {
	ctx, cancel := context.WithTimeout(ctx, b.o.Timeout)
	defer cancel()
	return b.leader.control(ctx, call)
}

func (b *backlog) declare(ctx context.Context) error {
	return b.control(ctx, func(l *link) error { return b.leader.declare(l, b.queue) })
}

// publish declares the queue unless it exists, and returns when all messages are confirmed.
func (b *backlog) publish(ctx context.Context) error {
	if err := b.declare(ctx); err != nil {
		return err
	}
	publishers, err := b.openPublishers(ctx)
	if err != nil {
		return err
	}
	b.startPublishers(ctx, publishers, maxFill)()
	if n := b.confirmed.Load(); n < uint64(b.o.Backlog) {
		b.fail(fmt.Errorf("only %d of %d messages were confirmed", n, b.o.Backlog))
	}
	return b.failure(ctx)
}

// maxFill bounds the publishing of a backlog, which may have many gigabytes.
const maxFill = 30 * time.Minute

func (b *backlog) consume(ctx context.Context) error {
	stop, err := b.startConsumers(ctx)
	if err == nil {
		b.awaitDeliveries(ctx)
	}
	stop()
	if n := b.totals().Lost; err == nil && n > 0 {
		err = fmt.Errorf("%d messages of the backlog were not delivered", n)
	}
	return cmp.Or(b.failure(ctx), err)
}

// failure returns the first error of the clients, which must have ended.
func (b *backlog) failure(ctx context.Context) error {
	if b.clients.disconnected.Load() > 0 {
		b.fail(errors.New("a client of the backlog lost its connection"))
	}
	return cmp.Or(ctx.Err(), b.firstErr)
}

// thinOut acknowledges all messages but one in survivorEvery. Closing the connection requeues those.
func (b *backlog) thinOut(ctx context.Context) error {
	return b.control(ctx, func(l *link) error {
		if err := l.ch.Qos(b.o.Backlog/survivorEvery+b.o.Prefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := l.ch.Consume(b.queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for i := range b.o.Backlog {
			d, open := <-deliveries
			if !open {
				return fmt.Errorf("the deliveries ended after %d of %d messages", i, b.o.Backlog)
			}
			if i%survivorEvery == 0 {
				continue
			}
			if err := d.Ack(false); err != nil {
				return err
			}
		}
		return l.ch.Close() // waits until the broker has read the acknowledgements
	})
}

func (b *backlog) purge(ctx context.Context) error {
	return b.control(ctx, func(l *link) error {
		_, err := l.ch.QueuePurge(b.queue, false)
		return err
	})
}

func (b *backlog) delete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.o.Timeout)
	defer cancel()
	return b.leader.Delete(ctx, b.topology)
}
