package bench

import (
	"context"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// ackDelay is how long a consumer waits to acknowledge several deliveries with one frame, as
// Warren's native client does.
const ackDelay = time.Millisecond

// Consumer implements Protocol.
func (a *AMQP) Consumer(ctx context.Context, name, queue string, prefetch int) (Consumer, error) {
	c := &amqpConsumer{protocol: a, name: name, queue: queue, prefetch: prefetch}
	return c, c.connect(ctx)
}

// amqpConsumer acknowledges cumulatively: when more than half of its prefetch is unacknowledged, or
// ackDelay after the first unacknowledged delivery. AMQP.AckEach turns that off.
type amqpConsumer struct {
	protocol   *AMQP
	name       string
	queue      string
	prefetch   int
	link       *link
	deliveries <-chan amqp091.Delivery
	lost       bool // a connection has been lost
}

func (c *amqpConsumer) connect(ctx context.Context) error {
	l, err := c.protocol.open(ctx, c.name)
	if err != nil {
		return err
	}
	err = l.call(ctx, func() error {
		if err := l.ch.Qos(c.prefetch, 0, false); err != nil {
			return err
		}
		c.deliveries, err = l.ch.Consume(c.queue, "", false, false, false, false, nil)
		return err
	})
	if err != nil {
		l.close()
		return err
	}
	c.link = l
	return nil
}

// Consume implements Consumer.
func (c *amqpConsumer) Consume(ctx context.Context, handle func([]byte, bool)) error {
	var last uint64
	unacknowledged := 0
	acknowledge := func() {
		if unacknowledged > 0 {
			_ = c.link.ch.Ack(last, !c.protocol.AckEach) // if the connection is lost, the messages are redelivered
			unacknowledged = 0
		}
	}
	defer acknowledge()
	ackTimer := time.NewTimer(ackDelay)
	defer ackTimer.Stop()
	for {
		select {
		case <-ackTimer.C:
			acknowledge()
		default:
		}
		var d amqp091.Delivery
		var ok bool
		select {
		case d, ok = <-c.deliveries:
		default: // No delivery is ready. The slower, blocking select is rarely needed under load.
			select {
			case d, ok = <-c.deliveries:
			case <-ackTimer.C:
				acknowledge()
				continue
			case <-ctx.Done():
				return nil
			}
		}
		if !ok {
			unacknowledged = 0
			c.protocol.countDisconnect(&c.lost)
			c.link.close()
			if err := c.connect(ctx); err != nil {
				if ctx.Err() != nil {
					return nil
				}
				return fmt.Errorf("reconnect: %w", err)
			}
			continue
		}
		handle(d.Body, d.Redelivered)
		last = d.DeliveryTag
		unacknowledged++
		if unacknowledged > c.prefetch/2 || c.protocol.AckEach {
			acknowledge()
			if ctx.Err() != nil {
				return nil
			}
		} else if unacknowledged == 1 {
			ackTimer.Reset(ackDelay)
		}
	}
}

// Close implements Consumer.
func (c *amqpConsumer) Close(context.Context) { c.link.close() }
