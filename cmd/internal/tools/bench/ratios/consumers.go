package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

const (
	consumersPerQueue = 100
	setupGoroutines   = 128 // clients that connect or close at the same time
)

// consumers is a set of connections that never reconnect. Each has a channel, a consumer with a
// prefetch of 1 and an unacknowledged delivery. Every message has a different body.
type consumers struct {
	driver    *bench.AMQP
	exclusive bool // each connection also has an exclusive queue
	queues    []string
	all       []consumer
	published int
	received  sync.Map // set of bodies
}

type consumer struct {
	conn       *amqp091.Connection
	channel    *amqp091.Channel
	deliveries <-chan amqp091.Delivery
	held       uint64 // delivery tag
	exclusive  string // queue name
}

func newConsumers(driver *bench.AMQP, n int, exclusive bool) *consumers {
	cs := &consumers{driver: driver, exclusive: exclusive, all: make([]consumer, n)}
	for i := 0; i < n; i += consumersPerQueue {
		cs.queues = append(cs.queues, fmt.Sprintf("%s-%d", mainQueue, len(cs.queues)))
	}
	return cs
}

func (cs *consumers) queueOf(consumer int) string { return cs.queues[consumer/consumersPerQueue] }

func (cs *consumers) declare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return cs.driver.Declare(ctx, bench.Topology{Queues: cs.queues})
}

// refill publishes one message for each consumer, and waits for the confirms.
func (cs *consumers) refill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var publisher consumer
	defer publisher.close()
	if err := publisher.open(cs.driver.URLs[0]); err != nil {
		return err
	}
	if err := publisher.channel.Confirm(false); err != nil {
		return err
	}
	confirms := make([]*amqp091.DeferredConfirmation, len(cs.all))
	for i := range confirms {
		cs.published++
		message := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: []byte(strconv.Itoa(cs.published))}
		var err error
		if confirms[i], err = publisher.channel.PublishWithDeferredConfirm("", cs.queueOf(i), false, false, message); err != nil {
			return err
		}
	}
	for _, confirm := range confirms {
		if ok, err := confirm.WaitContext(ctx); !ok {
			return errors.Join(errors.New("a message was not confirmed"), err)
		}
	}
	return nil
}

// connect opens the connections. refill must have been called.
func (cs *consumers) connect(ctx context.Context) error {
	return bench.InParallel(len(cs.all), setupGoroutines, func(i int) (err error) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c := &cs.all[i]
		if err := c.open(cs.driver.URLs[i%len(cs.driver.URLs)]); err != nil {
			return err
		}
		if cs.exclusive {
			q, err := c.channel.QueueDeclare("", false, false, true, false, nil)
			if err != nil {
				return err
			}
			c.exclusive = q.Name
		}
		if err := c.channel.Qos(1, 0, false); err != nil {
			return err
		}
		if c.deliveries, err = c.channel.Consume(cs.queueOf(i), "", false, false, false, false, nil); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return cs.receive(ctx, c)
	})
}

// advance calls change. Then every consumer acknowledges its delivery and receives the next one.
// The result holds each consumer's time since the start of the call to change, in milliseconds.
func (cs *consumers) advance(ctx context.Context, change func() error) ([]float64, error) {
	runtime.GC() // keeps a collection of the clients' large heap out of the measurement
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	begin := time.Now()
	if err := change(); err != nil {
		return nil, err
	}
	times := make([]float64, len(cs.all))
	return times, bench.InParallel(len(cs.all), len(cs.all), func(i int) error {
		c := &cs.all[i]
		if err := c.channel.Ack(c.held, false); err != nil {
			return err
		}
		err := cs.receive(ctx, c)
		times[i] = milliseconds(time.Since(begin))
		return err
	})
}

func (cs *consumers) receive(ctx context.Context, c *consumer) error {
	select {
	case d, ok := <-c.deliveries:
		if !ok {
			return errors.New("the consumer was closed")
		}
		if _, repeated := cs.received.LoadOrStore(string(d.Body), true); repeated {
			return fmt.Errorf("message %s was delivered twice", d.Body)
		}
		c.held = d.DeliveryTag
		return nil
	case <-ctx.Done():
		return fmt.Errorf("no delivery: %w", ctx.Err())
	}
}

// checkExclusiveQueues returns an error if a connection has lost its exclusive queue.
func (cs *consumers) checkExclusiveQueues() error {
	if !cs.exclusive {
		return nil
	}
	return bench.InParallel(len(cs.all), setupGoroutines, func(i int) error {
		_, err := cs.all[i].channel.QueueDeclarePassive(cs.all[i].exclusive, false, false, true, false, nil)
		return err
	})
}

func (cs *consumers) close() {
	_ = bench.InParallel(len(cs.all), setupGoroutines, func(i int) error {
		cs.all[i].close()
		return nil
	})
}

func (c *consumer) open(url string) (err error) {
	if c.conn, err = amqp091.Dial(url); err == nil {
		c.channel, err = c.conn.Channel()
	}
	return err
}

// close closes the socket without waiting for the broker.
func (c *consumer) close() {
	if c.conn != nil {
		_ = c.conn.CloseDeadline(time.Now())
	}
}
