package amqp

import (
	"bytes"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/link"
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
	// Once a connection's transactions hold Broker.InlineTransactionBytes, bodies of minTxUpload
	// bytes or more are sent to the log in parts, so that the log entry of a commit stays small.
	minTxUpload = 32 << 10
)

// incoming is the message being received on a channel: basic.publish, a content header, then body
// frames. A body larger than fsm.MaxInlineBody is uploaded to the log in parts as it arrives.
type incoming struct {
	amqp091.Content
	exchange, key        string
	mandatory, immediate bool
	upload               uint64   // identifies a body that is sent to the Raft log in parts; 0 if it is sent whole
	uploaded             uint64   // bytes sent to the log so far
	retained             [][]byte // a mandatory message's body parts, kept in case of basic.return
	inArena              bool     // the message is stored in the connection's pooled memory (an arena)
}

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
	c.untrackArenaUse()
	c.incoming = incoming{}
}

// untrackArenaUse removes a completed or discarded message from the connection's count of partly
// received messages that are stored in pooled memory (arenas).
func (c *channel) untrackArenaUse() {
	if c.incoming.inArena {
		c.connection.incompleteInArenas--
	}
}

// readContent reads a content header or body frame.
func (c *channel) readContent(f amqp091.Frame) error {
	m, n := &c.incoming, c.connection
	before := len(m.Body)
	complete, err := m.Take(n.reader, f)
	n.partialBytes += len(m.Body) - before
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
		if err := n.server.broker.CheckBodySize(m.Size); err != nil {
			return c.failContent(publishException(err))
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
	if !errors.As(err, &x) || x.Hard() {
		return err
	}
	c.discardMessage()
	c.fail(x)
	return nil
}

// sendPart submits the buffered bytes of the incoming body to the log as one part.
func (c *channel) sendPart() error {
	m, n := &c.incoming, c.connection
	if m.upload == 0 {
		n.lastUpload++
		m.upload = n.lastUpload
		c.uploads.add(m.upload)
	}
	part := m.Pass()
	n.partialBytes -= len(part)
	upload, offset, total := m.upload, m.uploaded, m.Size
	m.uploaded += uint64(len(part))
	if m.mandatory {
		if n.retainedBytes += len(part); n.retainedBytes > maxRetainedBytes {
			n.retainedBytes -= len(part)
			return c.failContent(amqp091.Errorf(amqp091.PreconditionFailed, amqp091.BasicPublishID, "incomplete mandatory messages on this connection exceed %d bytes", maxRetainedBytes))
		}
		part = bytes.Clone(part) // without the spare capacity
		m.retained = append(m.retained, part)
	}
	exchange, key := m.exchange, m.key
	send := func() error {
		err := n.session.permitPublish(exchange, key, nil) // before the body reaches the log
		if err == nil {
			err = c.BodyPart(c.publishing, upload, offset, total, part, 0, partCompleter{c})
		}
		if err == nil {
			return nil
		}
		switch broker.AsError(err).Code {
		case fsm.AccessRefused, fsm.ContentTooLarge, fsm.PreconditionFailed:
			return publishException(err)
		}
		return err
	}
	n.flush()
	if n.backend.Blocked() {
		n.block(n.backend.ShortOf())
	}
	c.enqueue(len(part), send) // queued so that reading continues while sending the part is blocked or throttled
	return nil
}

// finishMessage publishes the incoming message after its last frame.
func (c *channel) finishMessage() error {
	if m := &c.incoming; len(m.Body) > 0 && (m.upload != 0 || c.mustUpload(len(m.Body)) && !broker.IsReply(m.exchange, m.key)) {
		if err := c.sendPart(); err != nil {
			return err
		}
	}
	if !c.is(stateOpen) { // the channel failed meanwhile
		c.discardMessage()
		return nil
	}
	m := c.incoming
	n := c.connection
	n.partialBytes -= len(m.Body)
	n.retainedBytes -= totalBytes(m.retained)
	c.untrackArenaUse()
	c.incoming = incoming{}
	return c.publish(m)
}

// mustUpload reports whether a complete body of the given size goes to the log in parts.
func (c *channel) mustUpload(size int) bool {
	n := c.connection
	return size > fsm.MaxInlineBody ||
		size >= minTxUpload && c.tx != nil && n.txBytes.Load() >= n.server.broker.InlineTransactionBytes()
}

// publishException converts the refusal of a message. One that is too large gets the code that
// clients know from the maximum message size.
func publishException(err error) *amqp091.Error {
	x := exceptionOf(err, amqp091.BasicPublishID)
	if x.Code == amqp091.ContentTooLarge {
		x.Code = amqp091.PreconditionFailed
	}
	return x
}

// partCompleter closes the channel if the state machine rejects a body part. A discarded part
// follows a refusal, which has already closed the channel.
type partCompleter struct{ channel *channel }

// Complete implements broker.Completer.
func (p partCompleter) Complete(_ uint64, r fsm.Result) {
	if r.Code != fsm.OK && r.Code != link.Discarded {
		p.channel.failAsync(publishException(&broker.Error{Code: r.Code, Message: r.Message}))
	}
}

var _ broker.Completer = partCompleter{}
