package amqp

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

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
	c.noteReplacement()
	queue, err := c.resolveQueue(m.Queue)
	if err != nil {
		return err
	}
	consumer := broker.Consumer{Queue: queue, Tag: m.ConsumerTag, AutoAck: m.NoAck, Exclusive: m.Exclusive, Arguments: m.Arguments}
	if err := consumer.ReadArguments(c.connection.session.Vhost()); err != nil {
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
		ok := amqp091.BasicGetOk{DeliveryTag: d.Tag, Redelivered: d.Redelivered, Exchange: d.Message.Exchange,
			RoutingKey: d.Message.RoutingKey, MessageCount: clamp(ready)}
		if len(d.Message.Body) > connio.LargeBody {
			c.sendLarge(new(ok), c.connection.deliveryProperties(d), d.Message.Body)
			return
		}
		c.append(func(b []byte) []byte {
			b = ok.AppendFrame(b, c.number)
			return amqp091.AppendContent(b, c.number, c.connection.deliveryProperties(d), d.Message.Body, c.connection.frameMax)
		})
	})
	if err == nil && !found {
		c.send(&amqp091.BasicGetEmpty{})
	}
	return err
}

// qos applies a prefetch count. As in RabbitMQ, qos-ok precedes the deliveries that a higher limit allows.
func (c *channel) qos(m *amqp091.BasicQos) {
	raises := m.Global && c.prefetch != 0 && (m.PrefetchCount == 0 || m.PrefetchCount > c.prefetch)
	if m.Global {
		c.prefetch = m.PrefetchCount
	}
	if raises {
		c.send(&amqp091.BasicQosOk{})
	}
	c.Qos(uint32(m.PrefetchCount), m.Global)
	if !raises {
		c.send(&amqp091.BasicQosOk{})
	}
}
