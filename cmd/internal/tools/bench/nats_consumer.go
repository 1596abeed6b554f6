package bench

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Consumer implements Protocol. NATS has no per-client prefetch, so the limit is the sum over all
// of a queue's clients.
func (n *NATS) Consumer(ctx context.Context, name, queue string, prefetch int) (Consumer, error) {
	stream := queue
	if n.fanOut != "" {
		stream = n.fanOut
	}
	conn, js, err := n.open(ctx, name)
	if err != nil {
		return nil, err
	}
	c := &natsConsumer{conn: conn}
	n.prefetch[queue] += prefetch
	err = retryUntilReady(ctx, func(ctx context.Context) (err error) {
		c.consumer, err = js.UpdatePushConsumer(ctx, stream, natsQueue(queue, n.prefetch[queue]))
		return err
	})
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// natsConsumer uses a push consumer, which is faster than pulling when several clients share a
// queue.
type natsConsumer struct {
	conn     *nats.Conn
	consumer jetstream.PushConsumer
}

// Consume implements Consumer.
func (c *natsConsumer) Consume(ctx context.Context, handle func([]byte, bool)) error {
	consuming, err := c.consumer.Consume(func(m jetstream.Msg) {
		metadata, err := m.Metadata()
		handle(m.Data(), err == nil && metadata.NumDelivered > 1)
		_ = m.Ack() // if the connection is lost, the message is redelivered
	})
	if err != nil {
		return err
	}
	ended := consuming.Closed() // Call Closed before Stop, or the channel may close before the last message is handled.
	select {
	case <-ctx.Done():
		consuming.Stop()
		<-ended
		return nil
	case <-ended:
		return errors.New("consumer stopped")
	}
}

// Close implements Consumer.
func (c *natsConsumer) Close(context.Context) { c.conn.Close() }
