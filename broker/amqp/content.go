package amqp

import (
	"bytes"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Limits on messages that are being received, in bytes.
const (
	// partBytes is how much of a large message body is buffered before those bytes are sent to the
	// Raft log as one part of the body.
	partBytes = 256 << 10
	// maxPartialBytes limits the total size of the partly received bodies that a connection
	// buffers. Above this limit, even small bodies are sent to the Raft log in parts.
	maxPartialBytes = 16 << 20
	// maxRetainedBytes limits the memory that a connection uses for copies of large, partly
	// received mandatory messages. The copies are kept in case the messages must be sent back with
	// basic.return.
	maxRetainedBytes = 256 << 20
)

// incoming is the message being received on a channel: basic.publish, a content header, then body
// frames. A body larger than fsm.MaxInlineBody is uploaded to the log in parts as it arrives.
type incoming struct {
	amqp091.Content
	exchange, key        string
	mandatory, immediate bool
	parts                *frontend.Body // nil unless the body is sent to the log in parts
	retained             [][]byte       // a mandatory message's body parts, kept in case of basic.return
	inArena              bool           // the message is stored in the connection's pooled memory (an arena)
	pooled               bool           // the body is from bodypool
}

func (m *incoming) hasBegun() bool { return m.MaxBytes != 0 }

// beginMessage starts receiving the message announced by basic.publish.
func (c *channel) beginMessage(p *amqp091.BasicPublish) {
	n := c.connection
	c.incoming = incoming{exchange: n.names.String(p.Exchange), key: n.names.String(p.RoutingKey), mandatory: p.Mandatory, immediate: p.Immediate}
	c.incoming.MaxBytes, c.incoming.Allot = n.server.config.MaxMessage, n.allocateFunc
	c.incoming.Begin(amqp091.BasicPublishID)
}

// discardMessage discards the message that is being received.
func (c *channel) discardMessage() {
	c.connection.partialBytes -= len(c.incoming.Body)
	c.connection.retainedBytes -= totalBytes(c.incoming.retained)
	if c.incoming.inArena {
		c.connection.incompleteInArenas--
	}
	c.connection.reservation.end(&c.incoming)
	c.incoming = incoming{}
}

// dropMessage is discardMessage for a channel that is closing. It tells traces of an incomplete message.
func (c *channel) dropMessage() {
	if c.incoming.hasBegun() {
		c.reportDropped(&c.incoming)
	}
	c.discardMessage()
}

func (c *channel) reportDropped(m *incoming) {
	var upload uint64
	if m.parts != nil {
		upload = m.parts.Upload
	}
	c.ReportDropped(m.exchange, m.key, upload, c.confirmed.Load())
}

// readContent reads a content header or body frame.
func (c *channel) readContent(f amqp091.Frame) error {
	m, n := &c.incoming, c.connection
	before := len(m.Body)
	n.partialBytes += int(f.Size) // which is allocated before it has arrived
	complete, err := m.Take(n.reader, f)
	n.partialBytes += len(m.Body) - before - int(f.Size)
	if n.frameInArena {
		n.frameInArena, m.inArena = false, true
		n.incompleteInArenas++
	}
	switch {
	case complete:
		return c.finishMessage()
	case err != nil:
		return c.failContent(err)
	case f.Type == amqp091.FrameHeader && m.Size > fsm.MaxInlineBody:
		if err := c.CheckBodySize(m.Size); err != nil {
			return c.failContent(err)
		}
	case f.Type == amqp091.FrameHeader:
		if m.Size > bodypool.MinBytes && n.MayPreallocate() {
			n.reservation.reserve(m)
		}
	// Replies sent through direct reply-to bypass the Raft log, so they are buffered whole instead
	// of being sent in parts.
	case broker.IsReply(m.exchange, m.key) && n.partialBytes <= maxPartialBytes+int(m.MaxBytes):
	case n.partialBytes > maxPartialBytes && len(m.Body) > 0, m.Size > fsm.MaxInlineBody && len(m.Body) >= partBytes:
		return c.sendPart()
	}
	return nil
}

// failContent closes the channel if err is a channel-level exception, such as an oversized message.
// It returns any other error, which closes the connection.
func (c *channel) failContent(err error) error {
	var x *amqp091.Error
	if !errors.As(err, &x) || x.Hard() && !c.incoming.hasBegun() {
		return err
	}
	c.connection.session.ReportDiscard(fsm.MessageRefused, x.Text, c.incoming.exchange, c.incoming.key)
	c.discardMessage()
	if x.Hard() {
		return err
	}
	c.Fail(x)
	return nil
}

// sendPart submits the buffered bytes of the incoming body to the log as one part.
func (c *channel) sendPart() error {
	m, n := &c.incoming, c.connection
	if m.parts == nil {
		m.parts = c.BeginBody(m.exchange, m.key, m.Size, m.mandatory)
	}
	part := m.Pass()
	if m.pooled {
		part = bytes.Clone(part) // without the spare capacity
		n.reservation.end(m)
	}
	n.partialBytes -= len(part)
	if m.mandatory && m.parts.MayReturn() {
		n.retainedBytes += len(part)
		if n.retainedBytes > maxRetainedBytes {
			n.retainedBytes -= len(part)
			return c.failContent(amqp091.Errorf(amqp091.PreconditionFailed, amqp091.BasicPublishID, "incomplete mandatory messages on this connection exceed %d bytes", maxRetainedBytes))
		}
		part = bytes.Clone(part) // without the spare capacity
		m.retained = append(m.retained, part)
	}
	m.parts.Append(part)
	return nil
}

// finishMessage publishes the incoming message after its last frame.
func (c *channel) finishMessage() error {
	if m := &c.incoming; m.parts != nil && len(m.Body) > 0 {
		if err := c.sendPart(); err != nil || m.parts == nil { // the latter after a refusal
			return err
		}
	}
	m, r := c.incoming, &c.connection.reservation
	r.largest = max(r.largest, len(m.Body))
	c.discardMessage()
	if !c.IsOpen() { // the channel failed meanwhile
		c.reportDropped(&m)
		return nil
	}
	return c.publish(&m)
}
