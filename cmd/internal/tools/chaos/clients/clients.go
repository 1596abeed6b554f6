package clients

import (
	"context"
	"net"
	"time"
)

// Dial opens a network connection, as net.Dialer.DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Protocol opens sessions.
type Protocol interface {
	// Open tries the nodes until one accepts the client or ctx is done. If settled is not nil, it
	// is called, from any goroutine, for each delivery whose acknowledgement or rejection is known
	// to be applied.
	Open(ctx context.Context, name string, settled func(*Delivery, Disposition)) (Session, error)
	String() string
}

// Session is one client's connection to the cluster. A native session reconnects when its
// connection is lost; an AMQP session ends. Methods return an error only if the broker refused a
// request, and report a lost connection through their other results.
//
// Sessions are safe for concurrent use, and Close and Break may be called at any time.
type Session interface {
	Topology

	// Publish sends a persistent message. It returns false if the session has ended.
	Publish(ctx context.Context, p Publish) (Pending, bool)
	// Begin starts a transaction. It returns false if the session has ended.
	Begin(ctx context.Context) (Transaction, bool)
	// Consume starts a consumer. It returns nil if the session has ended.
	Consume(ctx context.Context, queue string, prefetch int) (Consumer, error)
	// ConsumeWith is Consume with consumer arguments.
	ConsumeWith(ctx context.Context, queue string, prefetch int, arguments map[string]any) (Consumer, error)
	// Get fetches one message. It returns nil if the queue is empty or the session has ended.
	Get(ctx context.Context, queue string) (*Delivery, error)
	// Settle acknowledges, rejects or requeues a delivery without waiting for the broker.
	Settle(d *Delivery, how Disposition)

	// Break closes the network connection without a closing handshake.
	Break()
	// Close closes the session gracefully. It waits until the broker is known to have applied the
	// session's acknowledgements and rejections, or until ctx is done.
	Close(ctx context.Context)
}

// Topology changes queues, exchanges and bindings. Each method returns done == false if the change
// is not known to have taken effect.
type Topology interface {
	DeclareQueue(ctx context.Context, q Queue) (messages int, done bool, err error)
	DeclareExchange(ctx context.Context, name, kind string, arguments map[string]any) (done bool, err error)
	Bind(ctx context.Context, exchange, queue, key string) (done bool, err error)
	Unbind(ctx context.Context, exchange, queue, key string) (done bool, err error)
	DeleteExchange(ctx context.Context, name string) (done bool, err error)
	Purge(ctx context.Context, queue string) (done bool, err error)
	DeleteQueue(ctx context.Context, queue string) (done bool, err error)
}

// Queue describes a queue to declare.
type Queue struct {
	Name       string
	Exclusive  bool // a queue is either exclusive or durable
	AutoDelete bool
	Arguments  map[string]any
}

// Publish is a message and its destination.
type Publish struct {
	Exchange, Key string
	ID            string
	Body          []byte
	Headers       map[string]any
	Expiration    time.Duration // per-message TTL; 0 means none
	Priority      uint8
}

// Outcome is what a client knows about the effect of a publish or a transaction.
type Outcome int

// The possible outcomes.
const (
	Unknown   Outcome = iota // may have taken effect, or may do so later
	Confirmed                // took effect
	Refused                  // has no effect: the broker refused it
	Abandoned                // has no effect: the connection was lost before the commit was sent
)

// Pending is a publish in flight. Wait returns an error if the broker refused the publish for a
// reason that no fault explains.
type Pending interface {
	Wait(ctx context.Context) (Outcome, error)
}

// Transaction acknowledges and publishes messages atomically. It is not safe for concurrent use.
type Transaction interface {
	// Get fetches a message that Commit will acknowledge. It returns nil if the queue is empty.
	Get(ctx context.Context, queue string) (*Delivery, error)
	Publish(p Publish)
	// Commit commits the transaction. Every transaction must end with Commit or Rollback.
	Commit(ctx context.Context) (Outcome, error)
	Rollback()
}

// Consumer receives deliveries.
type Consumer interface {
	// Next returns the next delivery, or nil if ctx is done or the session has ended. It returns an
	// error if the broker cancelled the consumer.
	Next(ctx context.Context) (*Delivery, error)
}

// Disposition is a consumer's response to a delivery: acknowledge, reject or requeue.
type Disposition int

// The possible dispositions.
const (
	Ack Disposition = iota
	Reject
	Requeue
)

// Delivery is a message received from a queue.
type Delivery struct {
	ID, Queue   string
	Body        []byte
	Headers     map[string]any
	Redelivered bool
	// Opened is when the connection that carried the delivery was opened. It may be earlier than
	// the true time, but never later.
	Opened time.Time

	raw any // the client library's delivery
}
