package amqp

import (
	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Deliver appends basic.deliver and the message to the write buffer.
func (n *connection) Deliver(d broker.Delivery) {
	m := d.Message
	deliver := amqp091.BasicDeliver{ConsumerTag: d.ConsumerTag, DeliveryTag: d.Tag, Redelivered: d.Redelivered, Exchange: m.Exchange, RoutingKey: m.RoutingKey}
	if number := uint16(d.Channel); len(m.Body) > connio.LargeBody {
		n.Out.AppendLarge(n.largeMessage(number, deliver.AppendFrame(nil, number), n.deliveryProperties(&d), m.Body))
		return
	}
	n.Out.Append(func(b []byte) []byte {
		b = deliver.AppendFrame(b, uint16(d.Channel))
		return amqp091.AppendContent(b, uint16(d.Channel), n.deliveryProperties(&d), m.Body, n.frameMax)
	})
}

// largeMessage returns a message to be written without a copy of its body, which consists of the
// given parts. method is the encoded frame that announces the message.
func (n *connection) largeMessage(channel uint16, method []byte, properties amqp091.PropertyBytes, body ...[]byte) connio.Large {
	return connio.Large{Head: amqp091.AppendHeader(method, channel, uint64(totalBytes(body)), properties), Body: body,
		PieceBytes:  int(n.frameMax) - amqp091.FrameOverhead,
		AppendPiece: func(b, piece []byte, _ int) []byte { return amqp091.AppendBody(b, channel, piece) }}
}

func totalBytes(parts [][]byte) (n int) {
	for _, part := range parts {
		n += len(part)
	}
	return n
}

// sendLarge is like channel.append for a message that is written without a copy of its body.
func (c *channel) sendLarge(m amqp091.Method, properties amqp091.PropertyBytes, body ...[]byte) {
	large := c.connection.largeMessage(c.number, m.AppendFrame(nil, c.number), properties, body...)
	large.Unwanted = func() bool { return c.closeSent }
	c.connection.Out.AppendLarge(large)
}

// deliveryCount is the name of the header that counts a message's earlier deliveries.
const deliveryCount = "x-delivery-count"

// streamOffset is the name of the header that the broker adds to a stream's messages.
const streamOffset = "x-stream-offset"

// maxPropertyBytes is the most that fits in a content header frame of 128 KiB.
const maxPropertyBytes = 128<<10 - amqp091.FrameOverhead - 12

// deliveryProperties returns the message's properties, adding x-delivery-count for a redelivery
// from a quorum queue. It omits that header, or a stream's offset, if the result would exceed the
// largest frame, because a client that checks the size could never receive the message.
// Only a client that asked for the reserved headers receives them.
func (n *connection) deliveryProperties(d *broker.Delivery) amqp091.PropertyBytes {
	m := d.Message
	properties := m.Properties
	if !n.peer.reservedHeaders {
		properties = reserved.Strip(properties)
	}
	if len(properties) > maxPropertyBytes {
		return amqp091.PropertyBytes(properties).AppendWithoutHeader(nil, streamOffset)
	}
	if !d.Quorum || m.DeliveryCount == 0 && !d.Redelivered {
		return properties
	}
	count := m.DeliveryCount
	if !n.peer.unseenDeliveries { // a shovel stops if the count keeps rising towards the delivery limit
		count += m.Uncounted
	}
	count = max(count, 1) // a leader's crash is not counted
	field, err := amqp091.AppendField(nil, deliveryCount, int64(count))
	if err != nil { // unreachable: a short name and an integer always encode
		return properties
	}
	if counted := amqp091.PropertyBytes(properties).AppendWithField(nil, field); len(counted) <= maxPropertyBytes {
		return counted
	}
	return properties
}
