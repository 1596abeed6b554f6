package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/client"
)

// Native drives Warren through its native protocol.
type Native struct {
	Dial func(ctx context.Context, o ...client.Option) (*client.Connection, error)
}

// open opens a connection with a channel.
func (n Native) open(ctx context.Context, name string, o ...client.Option) (*client.Connection, *client.Channel, error) {
	conn, err := n.Dial(ctx, append(o, client.WithName(name))...)
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel(ctx)
	if err != nil {
		_ = conn.Close(ctx)
		return nil, nil, err
	}
	return conn, ch, nil
}

// Connect implements Connector. A native client always connects to the leader, so node is ignored.
func (n Native) Connect(ctx context.Context, name string, _ int) (disconnect func(), err error) {
	conn, _, err := n.open(ctx, name)
	if errors.Is(err, client.ErrAccessRefused) || errors.Is(err, client.ErrNotAllowed) ||
		errors.As(err, new(*tls.CertificateVerificationError)) {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	} else if err != nil {
		return nil, err
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = conn.Close(ctx)
	}, nil
}

// Declare implements Protocol.
func (n Native) Declare(ctx context.Context, t Topology) error {
	return n.control(ctx, func(ch *client.Channel) error {
		for _, queue := range t.Queues {
			if _, err := ch.DeclareQueue(ctx, client.Queue{Name: queue, Durable: true}); err != nil {
				return err
			}
		}
		if t.Exchange == "" {
			return nil
		}
		err := ch.DeclareExchange(ctx, client.Exchange{Name: t.Exchange, Kind: "fanout", Durable: true})
		for _, queue := range t.Queues {
			if err == nil {
				err = ch.Bind(ctx, t.Exchange, queue, "", nil)
			}
		}
		return err
	})
}

// Delete implements Protocol.
func (n Native) Delete(ctx context.Context, t Topology) error {
	return n.control(ctx, func(ch *client.Channel) error {
		var failed error
		for _, queue := range t.Queues {
			_, err := ch.DeleteQueue(ctx, queue, false, false)
			failed = errors.Join(failed, err)
		}
		if t.Exchange != "" {
			failed = errors.Join(failed, ch.DeleteExchange(ctx, t.Exchange, false))
		}
		return failed
	})
}

// control passes call a channel on a temporary connection, and then closes the connection.
func (n Native) control(ctx context.Context, call func(*client.Channel) error) error {
	conn, ch, err := n.open(ctx, "warren bench control")
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return call(ch)
}

// Publisher implements Protocol.
func (n Native) Publisher(ctx context.Context, name string, to Address, window, size int) (Publisher, error) {
	conn, ch, err := n.open(ctx, name, client.WithPublishWindow(window, window*(size+512)))
	if err != nil {
		return nil, err
	}
	return &nativePublisher{conn, ch, to, make(chan *client.Confirm, window)}, nil
}

type nativePublisher struct {
	conn     *client.Connection
	ch       *client.Channel
	to       Address
	confirms chan *client.Confirm // in publish order
}

func (p *nativePublisher) Publish(ctx context.Context, body []byte) error {
	confirm, err := p.ch.PublishAsync(ctx, p.to.Exchange, p.to.Key, client.Message{Body: body})
	if err == nil {
		p.confirms <- confirm
	}
	return err
}

func (p *nativePublisher) Confirmed(ctx context.Context) error {
	_, err := (<-p.confirms).Wait(ctx)
	return err
}

func (p *nativePublisher) Close(ctx context.Context) { _ = p.conn.Close(ctx) }

// Consumer implements Protocol.
func (n Native) Consumer(ctx context.Context, name, queue string, prefetch int) (Consumer, error) {
	conn, ch, err := n.open(ctx, name)
	if err != nil {
		return nil, err
	}
	err = ch.Qos(ctx, uint32(prefetch), false)
	var consumer *client.Consumer
	if err == nil {
		consumer, err = ch.Consume(ctx, queue, client.ConsumeOptions{})
	}
	if err != nil {
		_ = conn.Close(ctx)
		return nil, err
	}
	return &nativeConsumer{conn, consumer}, nil
}

type nativeConsumer struct {
	conn     *client.Connection
	consumer *client.Consumer
}

func (c *nativeConsumer) Consume(ctx context.Context, handle func([]byte, bool)) error {
	for {
		select {
		case d := <-c.consumer.Deliveries():
			if d == nil {
				return fmt.Errorf("consumer stopped: %w", c.consumer.Err())
			}
			handle(d.Body, d.Redelivered)
			_ = d.AckAsync() // if the connection is lost, the message is redelivered
		case <-ctx.Done():
			return nil
		}
	}
}

func (c *nativeConsumer) Close(ctx context.Context) { _ = c.conn.Close(ctx) }
