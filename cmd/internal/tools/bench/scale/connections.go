package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

const (
	smallConnections = 100
	maxConsumers     = 65_536 // on one connection
)

var exclusiveQueues = fixture{cases: []benchCase{
	{"close-exclusive", "closing a connection with N exclusive queues", (*cluster).closeExclusive},
}}

func (c *cluster) closeExclusive(ctx context.Context) (sample, error) {
	conn, err := c.openWith(ctx, c.n, func(ch *client.Channel, i int) error {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: queueName(i), Exclusive: true})
		return err
	})
	if err != nil {
		return sample{}, err
	}
	if err := c.awaitMetric(ctx, "warren_queues", c.n+1); err != nil {
		return sample{}, err
	}
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		return errors.Join(conn.Close(ctx), c.awaitDeleted(ctx, queueName(0)), c.awaitDeleted(ctx, queueName(c.n-1)))
	})
	if err != nil {
		return s, err
	}
	return s, c.awaitMetric(ctx, "warren_queues", 1) // probeQueue
}

// closeSmall closes the same number of connections at both sizes, so its cost should not grow.
func (c *cluster) closeSmall(ctx context.Context) (sample, error) {
	name := func(i int) string { return fmt.Sprintf("exclusive-%d", i) }
	connections := make([]*client.Connection, min(smallConnections, c.size))
	for i := range connections {
		conn, ch, err := c.open(ctx, vhost)
		if err != nil {
			return sample{}, err
		}
		_, err = ch.DeclareQueue(ctx, client.Queue{Name: name(i), Exclusive: true})
		if err := errors.Join(err, bindTenant(ctx, ch, name(i), c.n+i)); err != nil {
			return sample{}, err
		}
		connections[i] = conn
	}
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		err := bench.InParallel(len(connections), len(connections), func(i int) error { return connections[i].Close(ctx) })
		return errors.Join(err, c.awaitDeleted(ctx, name(0)), c.awaitDeleted(ctx, name(len(connections)-1)))
	})
	if err != nil {
		return s, err
	}
	return s, c.awaitMetric(ctx, "warren_queues", c.allQueues())
}

// consumerCount returns the number of consumers that a case puts on one connection.
func (c *cluster) consumerCount() int { return min(c.n/2, maxConsumers) }

// consume opens a connection with a consumer on each of the first consumerCount queues, and calls
// started for each.
func (c *cluster) consume(ctx context.Context, started func(*client.Consumer) error) (*client.Connection, error) {
	return c.openWith(ctx, c.consumerCount(), func(ch *client.Channel, i int) error {
		if err := ch.Qos(ctx, 1, false); err != nil {
			return err
		}
		consumer, err := ch.Consume(ctx, queueName(i), client.ConsumeOptions{})
		if err != nil {
			return err
		}
		return started(consumer)
	})
}

func (c *cluster) closeConsumers(ctx context.Context) (sample, error) {
	count := c.consumerCount()
	if err := c.fillQueues(ctx, 0, count); err != nil {
		return sample{}, err
	}
	conn, err := c.consume(ctx, func(consumer *client.Consumer) error {
		select {
		case <-consumer.Deliveries():
			return consumer.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		return sample{}, err
	}
	awaitRequeued := func(ch *client.Channel, i int) error {
		return eventually(ctx, func() error {
			state, err := inspect(ctx, ch, queueName(i))
			return errors.Join(err, expect("queue", state, client.QueueState{Name: queueName(i), Messages: 1}))
		})
	}
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		return errors.Join(conn.Close(ctx), awaitRequeued(c.ch, 0), awaitRequeued(c.ch, count-1))
	})
	if err != nil {
		return s, err
	}
	return s, c.forEach(ctx, count, awaitRequeued)
}
