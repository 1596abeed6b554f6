package amqp

import (
	"context"
	"errors"
	"math"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// request returns the handler for a method that must wait for the Raft log or the replicated state,
// or nil if m is not such a method. The handler runs on the goroutine that serves the channel's
// request queue.
func (c *channel) request(m amqp091.Method) func() error {
	ctx := c.Context()
	switch m := m.(type) {
	case *amqp091.ExchangeDeclare:
		return func() error { return c.declareExchange(ctx, m) }
	case *amqp091.ExchangeDelete:
		return func() error {
			return c.replyIfOK(c.DeleteExchange(ctx, stripLineBreaks(m.Exchange), m.IfUnused), m.NoWait, &amqp091.ExchangeDeleteOk{})
		}
	case *amqp091.ExchangeBind:
		b := broker.Binding{Kind: fsm.ToExchange, Destination: stripLineBreaks(m.Destination), Source: stripLineBreaks(m.Source), Key: m.RoutingKey, Arguments: m.Arguments}
		return func() error {
			return c.replyIfOK(c.Bind(ctx, b), m.NoWait, &amqp091.ExchangeBindOk{})
		}
	case *amqp091.ExchangeUnbind:
		b := broker.Binding{Kind: fsm.ToExchange, Destination: stripLineBreaks(m.Destination), Source: stripLineBreaks(m.Source), Key: m.RoutingKey, Arguments: m.Arguments}
		return func() error {
			return c.replyIfOK(c.Unbind(ctx, b), m.NoWait, &amqp091.ExchangeUnbindOk{})
		}
	case *amqp091.QueueDeclare:
		return func() error { return c.declareQueue(ctx, m) }
	case *amqp091.QueueBind:
		return func() error {
			b, err := c.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
			if err != nil {
				return err
			}
			return c.replyIfOK(c.Bind(ctx, b), m.NoWait, &amqp091.QueueBindOk{})
		}
	case *amqp091.QueueUnbind:
		return func() error {
			b, err := c.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
			if err != nil {
				return err
			}
			return c.replyIfOK(c.Unbind(ctx, b), false, &amqp091.QueueUnbindOk{})
		}
	case *amqp091.QueuePurge:
		return func() error {
			queue, err := c.resolveQueue(m.Queue)
			if err != nil {
				return err
			}
			count, err := c.Purge(ctx, queue)
			return c.replyIfOK(err, m.NoWait, &amqp091.QueuePurgeOk{MessageCount: clamp(count)})
		}
	case *amqp091.QueueDelete:
		return func() error { return c.deleteQueue(ctx, m) }
	case *amqp091.BasicConsume:
		return func() error { return c.consume(ctx, m) }
	case *amqp091.BasicCancel:
		return func() error {
			return c.replyIfOK(c.Cancel(ctx, m.ConsumerTag), m.NoWait, &amqp091.BasicCancelOk{ConsumerTag: m.ConsumerTag})
		}
	case *amqp091.BasicGet:
		return func() error { return c.get(ctx, m) }
	}
	return nil
}

// replyIfOK sends reply if err is nil and the client did not set no-wait. It returns err.
func (c *channel) replyIfOK(err error, noWait bool, reply amqp091.Method) error {
	if err == nil && !noWait {
		c.send(reply)
	}
	return err
}

func (c *channel) declareExchange(ctx context.Context, m *amqp091.ExchangeDeclare) error {
	name := stripLineBreaks(m.Exchange)
	var err error
	switch {
	case name == "":
		err = refuse(amqp091.AccessRefused, "operation not permitted on the default exchange")
	case m.Passive:
		err = c.ExchangeExists(ctx, name)
	default:
		err = c.DeclareExchange(ctx, broker.Exchange{Name: name, Kind: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete,
			Internal: m.Internal, Arguments: m.Arguments})
	}
	// The state machine refuses a type with 503, which would close the connection.
	if e, ok := errors.AsType[*broker.Error](err); ok {
		if reason, badType := strings.CutPrefix(e.Message, "COMMAND_INVALID - "); badType {
			err = refuse(amqp091.PreconditionFailed, "%s", reason)
		}
	}
	return c.replyIfOK(err, m.NoWait, &amqp091.ExchangeDeclareOk{})
}

func (c *channel) declareQueue(ctx context.Context, m *amqp091.QueueDeclare) error {
	name := stripLineBreaks(m.Queue)
	var q broker.QueueState
	var err error
	switch {
	case m.Passive:
		q, err = c.QueueExists(ctx, name)
	default:
		q, err = c.DeclareQueue(ctx, broker.Queue{Name: name, Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: m.Arguments})
	}
	if err == nil {
		c.lastQueue = q.Name
	}
	return c.replyIfOK(err, m.NoWait, &amqp091.QueueDeclareOk{Queue: q.Name, MessageCount: clamp(q.Ready), ConsumerCount: q.Consumers})
}

// deleteQueue handles queue.delete. It sends delete-ok before the basic.cancel notifications for
// this channel's consumers of the queue.
func (c *channel) deleteQueue(ctx context.Context, m *amqp091.QueueDelete) error {
	queue, err := c.resolveQueue(m.Queue)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.deleting = true
	c.mu.Unlock()
	count, err := c.DeleteQueue(ctx, queue, m.IfUnused, m.IfEmpty)
	err = c.replyIfOK(err, m.NoWait, &amqp091.QueueDeleteOk{MessageCount: clamp(count)})
	c.mu.Lock()
	ended := c.deferredCancels
	c.deleting, c.deferredCancels = false, nil
	c.mu.Unlock()
	for _, tag := range ended {
		c.send(&amqp091.BasicCancel{ConsumerTag: tag, NoWait: true})
	}
	return err
}

// resolveQueue returns the queue that name refers to. The empty name means the queue last declared
// on the channel.
func (c *channel) resolveQueue(name string) (string, error) {
	if name = stripLineBreaks(name); name != "" {
		return name, nil
	}
	if c.lastQueue == "" {
		return "", refuse(amqp091.NotFound, "no previously declared queue")
	}
	return c.lastQueue, nil
}

// queueBinding builds the binding for queue.bind or queue.unbind. If both the queue name and the
// key are empty, the key is the name of the last declared queue.
func (c *channel) queueBinding(name, exchange, key string, arguments amqp091.Table) (broker.Binding, error) {
	queue, err := c.resolveQueue(name)
	if err != nil {
		return broker.Binding{}, err
	}
	if name == "" && key == "" {
		key = queue
	}
	return broker.Binding{Kind: fsm.ToQueue, Destination: queue, Source: stripLineBreaks(exchange), Key: key, Arguments: arguments}, nil
}

// stripLineBreaks removes CR and LF from a queue or exchange name, as RabbitMQ does.
func stripLineBreaks(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

func clamp(n uint64) uint32 { return uint32(min(n, math.MaxUint32)) }

// refuse returns an AMQP exception that does not yet name the method that caused it. The method is
// filled in later, for example by exceptionOf.
func refuse(code amqp091.Code, format string, args ...any) *amqp091.Error {
	return amqp091.Errorf(code, 0, format, args...)
}
