package amqp

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// rejectKind maps the requeue flag of basic.reject or basic.nack to the state machine's action:
// requeue the message or reject it.
func rejectKind(requeue bool) fsm.SettleKind {
	if requeue {
		return fsm.Return
	}
	return fsm.Reject
}

// settle handles basic.ack, basic.nack and basic.reject. An ack bypasses the channel's queued
// requests. Nacks and rejects bypass them only while publishes are blocked or throttled, so that
// consuming continues; otherwise they stay ordered after requests such as a purge. In a
// transaction, all settlements stay in order.
func (c *channel) settle(kind fsm.SettleKind, tag uint64, multiple bool, id amqp091.MethodID) *amqp091.Error {
	if c.tx == nil && (kind == fsm.Acknowledge || c.connection.session.HeldUp()) {
		if c.SettleTag(kind, tag, multiple) == nil {
			return nil
		}
		// The tag may belong to a basic.get that is still queued, so retry after that request.
	}
	settle := c.SettleTag
	if c.tx != nil {
		settle = c.tx.settle
	}
	err := c.runOrEnqueue(0, func() error {
		if err := settle(kind, tag, multiple); err != nil {
			return exceptionOf(err, id)
		}
		return nil
	})
	var x *amqp091.Error
	errors.As(err, &x)
	return x
}

// recover requeues all unacknowledged deliveries of the channel.
func (c *channel) recover(sendOk bool) error {
	if err := c.Recover(c.context); err != nil {
		return exceptionOf(err, amqp091.BasicRecoverID)
	}
	if sendOk {
		c.send(&amqp091.BasicRecoverOk{})
	}
	return nil
}

func (c *channel) consume(ctx context.Context, m *amqp091.BasicConsume) error {
	started := func(tag string) {
		if !m.NoWait {
			c.send(&amqp091.BasicConsumeOk{ConsumerTag: tag})
		}
	}
	if stripLineBreaks(m.Queue) == broker.ReplyQueue {
		if !m.NoAck {
			return refuse(amqp091.PreconditionFailed, "reply consumer cannot acknowledge")
		}
		_, err := c.ConsumeReplies(m.ConsumerTag, started)
		return err
	}
	queue, err := c.resolveQueue(m.Queue)
	if err != nil {
		return err
	}
	consumer := broker.Consumer{Queue: queue, Tag: m.ConsumerTag, AutoAck: m.NoAck, Exclusive: m.Exclusive, Arguments: m.Arguments}
	if err := consumer.ReadArguments(c.connection.session.VhostName()); err != nil {
		return err
	}
	return c.Consume(ctx, consumer, started)
}

func (c *channel) get(ctx context.Context, m *amqp091.BasicGet) error {
	deliverable := c.connection.deliverable
	if deliverable.Err() != nil { // the client has disconnected
		return deliverable.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(deliverable, cancel)()
	queue, err := c.resolveQueue(m.Queue)
	if err != nil {
		return err
	}
	found, err := c.Get(ctx, queue, m.NoAck, func(d *broker.Delivery, ready uint64) {
		c.append(func(b []byte) []byte {
			ok := amqp091.BasicGetOk{DeliveryTag: d.Tag, Redelivered: d.Redelivered, Exchange: d.Message.Exchange,
				RoutingKey: d.Message.RoutingKey, MessageCount: clamp(ready)}
			b = ok.AppendFrame(b, c.number)
			return amqp091.AppendContent(b, c.number, deliveryProperties(d), d.Message.Body, c.connection.frameMax)
		})
	})
	if err == nil && !found {
		c.send(&amqp091.BasicGetEmpty{})
	}
	return err
}
