package stomp

import (
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
)

// Select implements frontend.Selector. A message that arrives after the client has left is not
// acknowledged for it, and so returns to its queue.
func (n *connection) Select(d broker.Delivery, _ int64) (done bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.subscriptions[d.ConsumerTag]
	if s == nil || n.leaving.Load() || n.Context().Err() != nil {
		return false
	}
	if s.mode == ackCumulative {
		n.cumulative.add(s, d.Tag)
	}
	n.send(func(b []byte) []byte { return n.appendMessage(b, s, &d) }, d.Message.Body)
	return s.mode == ackAuto
}

// Deliver implements frontend.Handler. It receives only direct replies.
func (n *connection) Deliver(d broker.Delivery) { n.Select(d, 0) }

// Writable implements frontend.Handler.
func (n *connection) Writable() bool { return !n.leaving.Load() && n.Conn.Writable() }

// appendMessage appends the command and the headers of a MESSAGE.
func (n *connection) appendMessage(b []byte, s *subscription, d *broker.Delivery) []byte {
	var scratch [128]byte
	m := d.Message
	b = append(b, "MESSAGE\n"...)
	if id, ok := strings.CutPrefix(s.tag, idTagPrefix); ok {
		b = frame.AppendHeader(b, "subscription", id)
	}
	b = frame.AppendHeader(b, "destination", appendDestination(scratch[:0], m.Exchange, m.RoutingKey))
	id := strconv.AppendUint(append(append(scratch[:0], s.tag...), n.idInfix...), d.Tag, 10)
	b = frame.AppendHeader(b, "message-id", id)
	b = frame.AppendHeader(b, "redelivered", strconv.FormatBool(d.Redelivered))
	if s.mode != ackAuto && n.hasAckIDs {
		b = frame.AppendHeader(b, "ack", id)
	}
	counted := d.Quorum && (d.Redelivered || m.DeliveryCount > 0)
	if counted {
		b = frame.AppendNumber(b, deliveryCount, int64(max(m.DeliveryCount+m.Uncounted, 1)))
	}
	return frame.AppendNumber(appendHeaders(b, m.Properties, counted), "content-length", int64(len(m.Body)))
}
