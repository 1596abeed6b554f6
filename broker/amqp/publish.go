package amqp

import (
	"errors"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// publish passes a complete message to the channel.
func (c *channel) publish(in *incoming) error {
	if in.immediate {
		return amqp091.Errorf(amqp091.NotImplemented, amqp091.BasicPublishID, "immediate=true")
	}
	var m frontend.Message
	m.Exchange, m.RoutingKey, m.Properties, m.Body = in.exchange, in.key, in.Properties, in.Body
	if in.parts != nil {
		m.Body, m.Upload = nil, in.parts.Upload
	}
	if c.confirming {
		c.published++
		m.Token = c.published
	}
	if in.mandatory {
		m.Return, m.ReturnBytes = c.returnFunc(in.exchange, in.key, m.Body, in.retained), totalBytes(in.retained)
	}
	if in.pooled {
		m.Buffer = &pooledBody{body: in.Body}
		m.Buffer.Retain(1)
		defer m.Buffer.Release()
		defer c.connection.session.Flush()
	} else if a := c.connection.arena; a != nil {
		m.Buffer = a
	}
	if err := c.Publish(&m); err != nil {
		return exceptionOf(err, 0)
	}
	return nil
}

// returnFunc returns a function that sends basic.return. The message has either a body or parts.
func (c *channel) returnFunc(exchange, key string, body []byte, parts [][]byte) frontend.ReturnFunc {
	return func(properties []byte, uploaded bool) {
		method := &amqp091.BasicReturn{ReplyCode: uint16(amqp091.NoRoute), ReplyText: "NO_ROUTE", Exchange: exchange,
			RoutingKey: key}
		switch {
		case parts != nil:
			c.sendLarge(method, properties, parts...)
		case uploaded || len(body) > fsm.MaxInlineBody: // the latter is a direct reply
			c.sendLarge(method, properties, body)
		default:
			c.append(func(b []byte) []byte {
				return amqp091.AppendContent(method.AppendFrame(b, c.number), c.number, properties, body, c.connection.frameMax)
			})
		}
	}
}

// Confirm implements frontend.ChannelHandler. The token is the publish's sequence number.
func (c *channel) Confirm(token uint64, code fsm.Code, _ bool) {
	c.confirms.settle(token, code != fsm.OK)
}

// PublishError implements frontend.ChannelHandler. A message that exceeds the memory budget gets the
// code that clients know from the maximum message size.
func (c *channel) PublishError(err error) error {
	x := exceptionOf(err, amqp091.BasicPublishID)
	if errors.Is(err, frontend.ErrOverBudget) {
		x.Code = amqp091.PreconditionFailed
	}
	return x
}
