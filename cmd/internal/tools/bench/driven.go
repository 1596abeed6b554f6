package bench

import (
	"context"
	"errors"
	"net"
	"strconv"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

// Driven publishes and consumes through a driver. AMQP declares the queues, and provides the
// addresses and CoalesceWrites. It supports neither TLS nor fan-out, and does not reconnect.
type Driven struct {
	*AMQP
	Driver *driver.Driver
}

// Publisher implements Protocol.
func (d Driven) Publisher(ctx context.Context, name string, to Address, window, _ int) (Publisher, error) {
	if to.Exchange != "" {
		return nil, errors.New("this client publishes only to queues")
	}
	return d.dial(ctx, driver.Options{Name: name, Queue: to.Key, Publishes: true}, window)
}

// Consumer implements Protocol.
func (d Driven) Consumer(ctx context.Context, name, queue string, prefetch int) (Consumer, error) {
	return d.dial(ctx, driver.Options{Name: name, Queue: queue, Prefetch: prefetch}, 0)
}

// dial connects to the node that AMQP would use next.
func (d Driven) dial(ctx context.Context, o driver.Options, window int) (*drivenClient, error) {
	uri, err := amqp091.ParseURI(d.URLs[int(d.opened.Add(1)-1)%len(d.URLs)])
	if err != nil {
		return nil, err
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port)))
	if err != nil {
		return nil, err
	}
	if d.CoalesceWrites {
		// A library that waits for each write yields to the writer, which would find a single frame.
		socket = newCoalescingConn(socket, ackDelay)
	}
	c := &drivenClient{socket: socket, receipts: make(chan driver.Receipt, window)}
	o.User, o.Password = uri.Username, uri.Password
	if c.conn, err = d.Driver.Open(ctx, c.socket, o); err != nil {
		c.interrupt()
		return nil, err
	}
	return c, nil
}

// drivenClient implements Publisher and Consumer.
type drivenClient struct {
	socket   net.Conn
	conn     driver.Conn
	receipts chan driver.Receipt
}

func (c *drivenClient) Publish(ctx context.Context, body []byte) error {
	receipt, err := c.conn.Send(ctx, "", body)
	if err == nil {
		c.receipts <- receipt
	}
	return err
}

func (c *drivenClient) Confirmed(ctx context.Context) error { return (<-c.receipts)(ctx) }

func (c *drivenClient) Consume(ctx context.Context, handle func([]byte, bool)) error {
	for {
		d, err := c.conn.Receive(ctx)
		if err == nil {
			handle(d.Body, d.Redelivered)
			err = c.conn.Settle(ctx, false)
		}
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (c *drivenClient) interrupt() { _ = c.socket.Close() }

func (c *drivenClient) Close(ctx context.Context) {
	defer context.AfterFunc(ctx, c.interrupt)()
	c.conn.Close()
	c.interrupt()
}
