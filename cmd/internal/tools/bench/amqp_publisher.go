package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// Publisher implements Protocol.
func (a *AMQP) Publisher(ctx context.Context, name string, to Address, window, size int) (Publisher, error) {
	p := &amqpPublisher{protocol: a, name: name, to: to, bodies: make([][]byte, window)}
	for i := range p.bodies {
		p.bodies[i] = make([]byte, 0, size)
	}
	if err := p.connect(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// amqpPublisher keeps unconfirmed bodies so that it can republish them after reconnecting. Any
// resulting duplicates appear in the report. Message n is stored in bodies[n % window].
type amqpPublisher struct {
	protocol *AMQP
	name     string
	to       Address
	confirms chan amqp091.Confirmation

	sendMu    sync.Mutex // held while writing, which keeps messages in order
	link      *link      // guarded by sendMu
	bodies    [][]byte   // guarded by sendMu, except for confirmed entries
	published uint64     // guarded by sendMu

	// The goroutine that calls Confirmed owns these fields.
	confirmed uint64
	lost      bool // a connection has been lost
}

// connect opens a connection and republishes the unconfirmed messages.
func (p *amqpPublisher) connect(ctx context.Context) error {
	l, err := p.protocol.open(ctx, p.name)
	if err != nil {
		return err
	}
	if err := l.call(ctx, func() error { return l.ch.Confirm(false) }); err != nil {
		l.close()
		return err
	}
	// The Go channel has room for a confirm of every unconfirmed message, so that the client
	// library's reader never blocks on it.
	p.confirms = l.ch.NotifyPublish(make(chan amqp091.Confirmation, len(p.bodies)))
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	p.link = l
	for n := p.confirmed; n < p.published; n++ {
		p.send(n)
	}
	return nil
}

// send writes message n. On error it closes the connection, so that the Confirmed method
// reconnects. The caller must hold sendMu.
func (p *amqpPublisher) send(n uint64) {
	body := p.bodies[n%uint64(len(p.bodies))]
	err := p.link.ch.Publish(p.to.Exchange, p.to.Key, false, false, amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: body})
	if err != nil {
		p.link.close()
	}
}

// Publish implements Publisher.
func (p *amqpPublisher) Publish(_ context.Context, body []byte) error {
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	kept := &p.bodies[p.published%uint64(len(p.bodies))]
	*kept = append((*kept)[:0], body...)
	p.published++
	p.send(p.published - 1)
	return nil
}

// Confirmed implements Publisher.
func (p *amqpPublisher) Confirmed(ctx context.Context) error {
	for {
		select {
		case c, ok := <-p.confirms:
			if ok {
				p.confirmed++
				if !c.Ack {
					return errors.New("the broker rejected a message")
				}
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
		p.protocol.countDisconnect(&p.lost)
		p.link.close()
		if err := p.connect(ctx); err != nil {
			return fmt.Errorf("reconnect: %w", err)
		}
	}
}

// Close implements Publisher.
func (p *amqpPublisher) Close(context.Context) { p.link.close() }
