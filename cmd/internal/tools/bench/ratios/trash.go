package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

const (
	purgedQueue    = "purged"
	smallBatch     = 10              // messages of one small purge or auto-deletion
	trashCheckTime = 3 * time.Second // in which the leader deletes an entry that does not fit
)

// measureTrash compares two clusters of one binary, with and without the trash. Each round purges a long
// backlog, and measures other work while its entry exists.
func measureTrash(ctx context.Context, s settings, t *table) error {
	count, size := cmp.Or(s.messages, 1_000_000), s.sizesOr(100)[0]
	s.serveFlags, s.baseline, s.rabbitMQ = smallMemory, s.warren, false
	all, err := s.systems()
	if err != nil {
		return err
	}
	all[0].Name, all[1].Name = "on", "off"
	times := map[string]time.Duration{"on": time.Hour}
	return inRounds(ctx, all, s.rounds, start, func(c cluster) error {
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		q := stream{c.AMQP[leader], purgedQueue}
		if err := c.SetTrashTime(ctx, leader, times[c.name]); err != nil {
			return err
		}
		err = withChannel(ctx, q.url, func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare(q.name, true, false, false, false, nil)
			if err = cmp.Or(err, q.publish(ctx, count, size), c.awaitSnapshot(ctx)); err != nil {
				return err
			}
			if err := purgeBacklog(ctx, c, leader, ch, t); err != nil {
				return err
			}
			err = cmp.Or(q.publish(ctx, s.backlog, size), c.phase(t, "deliveries", s.backlog, func() error { return q.drain(ctx, s.backlog) }))
			return cmp.Or(err, repeatFor(c, t, "small purges", s.duration, func() error { return purgeFew(ch) }),
				repeatFor(c, t, "auto-deletions", s.duration, func() error { return autoDeleteFew(ch) }))
		})
		return cmp.Or(err, emptyTrash(ctx, c.Cluster, leader))
	})
}

func purgeBacklog(ctx context.Context, c cluster, leader int, ch *amqp091.Channel, t *table) error {
	begin := time.Now()
	_, err := ch.QueuePurge(purgedQueue, false)
	took := time.Since(begin)
	time.Sleep(trashCheckTime)
	kept, errKept := c.Metric(ctx, leader, "warren_trash_messages")
	t.add("purge", c.name, figure{"ms", milliseconds(took)}, figure{"messages kept", kept})
	return errors.Join(err, errKept)
}

// emptyTrash lets the cluster free its space, which would disturb the next sample.
func emptyTrash(ctx context.Context, c *systems.Cluster, leader int) error {
	err := c.SetTrashTime(ctx, leader, 0)
	time.Sleep(2 * trashCheckTime)
	return err
}

// drain consumes and acknowledges that many messages of an ordinary queue.
func (s stream) drain(ctx context.Context, count int) error {
	return withChannel(ctx, s.url, func(ch *amqp091.Channel) error {
		if err := ch.Qos(replayPrefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(s.name, "", false, false, false, false, nil)
		for n := 1; n <= count && err == nil; n++ {
			if d, open := <-deliveries; !open {
				err = fmt.Errorf("the consumer ended after %d messages", n-1)
			} else if n%ackInterval == 0 || n == count {
				err = d.Ack(true)
			}
		}
		return err
	})
}

func repeatFor(c cluster, t *table, name string, d time.Duration, step func() error) error {
	begin, n := time.Now(), 0
	for ; time.Since(begin) < d; n++ {
		if err := step(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	t.add(name, c.name, figure{"per second", float64(n) / time.Since(begin).Seconds()})
	return nil
}

func publishFew(ch *amqp091.Channel, queue string) (err error) {
	for n := 0; n < smallBatch && err == nil; n++ {
		err = ch.Publish("", queue, false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: make([]byte, 100)})
	}
	return err
}

func purgeFew(ch *amqp091.Channel) error {
	if err := publishFew(ch, purgedQueue); err != nil {
		return err
	}
	n, err := ch.QueuePurge(purgedQueue, false)
	if err == nil && n != smallBatch {
		err = fmt.Errorf("purged %d messages", n)
	}
	return err
}

// autoDeleteFew has the only consumer of a durable queue leave while the queue has messages.
func autoDeleteFew(ch *amqp091.Channel) error {
	q, err := ch.QueueDeclare("", true, true, false, false, nil)
	if err = cmp.Or(err, publishFew(ch, q.Name), ch.Qos(1, 0, false)); err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, q.Name, false, false, false, false, nil)
	if err != nil {
		return err
	}
	return cmp.Or(ch.Cancel(q.Name, false), discard(deliveries))
}

// discard acknowledges the deliveries of a cancelled consumer.
func discard(deliveries <-chan amqp091.Delivery) (err error) {
	for d := range deliveries {
		err = cmp.Or(err, d.Ack(false))
	}
	return err
}
