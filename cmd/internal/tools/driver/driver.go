// Package driver lets "bench" and "chaos" use a client library that is not linked into warren. Each
// directory below it is a program that passes one [Driver] to cli.MainWith.
package driver

import (
	"context"
	"errors"
	"net"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Driver is a client for one protocol. Its users declare queues through another protocol.
type Driver struct {
	Name string
	// Open logs in on a socket. The caller closes the socket, which also interrupts every call.
	Open func(ctx context.Context, socket net.Conn, o Options) (Conn, error)
}

// Options describes a connection to the default virtual host.
type Options struct {
	Name, User, Password string
	Queue                string
	Publishes            bool
	Prefetch             int // 0 if the connection does not consume
}

// Conn is a connection that neither reconnects nor resends. Sending, waiting for receipts and
// receiving may each have a goroutine. An error other than ErrRefused makes it unusable.
type Conn interface {
	// Send sends a durable message, whose id may be empty. It does not retain body.
	Send(ctx context.Context, id string, body []byte) (Receipt, error)
	Receive(ctx context.Context) (Delivery, error)
	// Settle acknowledges or requeues the latest delivery, without waiting for the broker.
	Settle(ctx context.Context, requeue bool) error
	Close()
}

// Receipt waits for the outcome of a message, and returns nil if the broker has accepted it.
type Receipt func(context.Context) error

// Delivery is a received message.
type Delivery struct {
	ID          string
	Body        []byte
	Redelivered bool
}

// ErrRefused is the outcome of a message that the broker has not enqueued.
var ErrRefused = errors.New("the broker refused a message")

// ClosedError reports that the broker has ended a connection or a part of it, such as a link.
type ClosedError struct {
	Code amqp091.Code // the nearest equivalent of its cause
	Text string
}

func (e *ClosedError) Error() string { return e.Text }
