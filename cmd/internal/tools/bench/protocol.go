package bench

import "context"

// Protocol is a client driver for the broker under test. Its methods find an available node, and
// return an error if their context is cancelled before they succeed.
type Protocol interface {
	// Declare creates a topology if it does not exist, and Delete removes it.
	Declare(ctx context.Context, t Topology) error
	Delete(ctx context.Context, t Topology) error
	// Publisher opens a connection that publishes bodies of up to size bytes to the given address.
	// The caller never has more than window messages unconfirmed.
	Publisher(ctx context.Context, name string, to Address, window, size int) (Publisher, error)
	// Consumer opens a connection that consumes from a queue with the given prefetch count.
	Consumer(ctx context.Context, name, queue string, prefetch int) (Consumer, error)
}

// Topology lists the queues and the exchange that a run uses.
type Topology struct {
	Queues   []string // durable queues
	Exchange string   // durable fanout exchange bound to all queues, or "" for none
}

// Address is an exchange and a routing key. For the default exchange "", the key is a queue name.
type Address struct{ Exchange, Key string }

// address returns the destination of the publisher with the given index.
func (t Topology) address(publisher int) Address {
	if t.Exchange != "" {
		return Address{Exchange: t.Exchange}
	}
	return Address{Key: t.Queues[publisher%len(t.Queues)]}
}

// Publisher publishes persistent messages. If its connection fails, it reconnects and republishes
// the unconfirmed messages. One goroutine may call Publish while another calls Confirmed.
type Publisher interface {
	// Publish sends a message. The caller may reuse body after Publish returns.
	Publish(ctx context.Context, body []byte) error
	// Confirmed waits for the broker to confirm or reject the next message, in publish order. It
	// must be called once per published message.
	Confirmed(ctx context.Context) error
	Close(ctx context.Context)
}

// Consumer receives messages from a queue. If its connection fails, it reconnects.
type Consumer interface {
	// Consume calls handle for each delivery and then acknowledges it. It returns nil when the
	// context is cancelled, or an error if it cannot continue. body is valid only during the call.
	Consume(ctx context.Context, handle func(body []byte, redelivered bool)) error
	Close(ctx context.Context)
}
