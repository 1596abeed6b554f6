package frontend

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// maxBatch is the number of publishes at which a batch is submitted.
const maxBatch = 256

// Flags in a message's token, which decide how the statistics count it.
const (
	Unconfirmed = 1 << 63 // the protocol needs the result, but its client gets no confirm
	Returned    = 1 << 62 // the confirm tells the client if no queue matched
)

func needsConfirm(token uint64) bool { return token != 0 && token&Unconfirmed == 0 }

// Message is a message to publish. Its properties are valid in the encoding of AMQP 0-9-1. The
// protocol must not modify its slices afterwards, except as Buffer allows.
type Message struct {
	broker.Publication
	// Return may be nil. ReturnBytes is the memory that it retains besides Body.
	Return      ReturnFunc
	ReturnBytes int
	// Buffer, if set, holds the slices. It must stay valid until the next [Session.Flush].
	Buffer Buffer
}

// ReturnFunc is called before the confirm of a message that reached no queue, with its final
// properties. It must not block. If uploaded is true, the body went to the log in parts, and must not
// be copied into the write buffer: a commit can return very many at once.
type ReturnFunc func(properties []byte, uploaded bool)

// Buffer is pooled memory that holds several messages.
type Buffer interface {
	Retain(n int) // adds n references
	Release()     // drops one reference
	Pin()         // rules out reuse, because a message may be read after the last Release
}

// publishBatch holds consecutive publishes that are admitted but not yet submitted.
type publishBatch struct {
	channel   *Channel
	buffer    Buffer
	confirmed bool // their client gets confirms
	list      []broker.Publication
}

// EnableConfirms shows in the channel's statistics that its client uses confirms.
func (c *Channel) EnableConfirms() { c.backend.SetMode(broker.Mode{Confirm: true}) }

// CountConfirms counts the confirms that the protocol has sent. Any goroutine may call it.
func (c *Channel) CountConfirms(accepted, refused int) { c.backend.CountConfirms(accepted, refused) }

// Publish checks a message and publishes it after the channel's earlier requests. Messages are
// batched until the reader waits. One that is blocked or throttled is queued, so that reading
// continues. m itself is not retained. A returned error ends the connection.
func (c *Channel) Publish(m *Message) error {
	s := c.session
	m.Properties = broker.AddTimestamps(s.conn.options.Broker, m.Properties)
	if c.needsParts(&m.Publication) {
		c.uploadBody(m)
	}
	if s.alarms.Blocked() {
		s.block(s.alarms.ShortOf())
		return c.publishSingly(m)
	}
	if m.Return != nil || m.Upload != 0 || c.tx != nil || c.requests.Busy() || !c.IsOpen() || !s.backend.LetIn(1) {
		err := c.publishSingly(m)
		s.blockIfQueued() // an alarm may have started meanwhile
		return err
	}
	if err := c.Check(&m.Publication); err != nil {
		c.Fail(c.handler.PublishError(err))
		return nil
	}
	b, confirmed := &s.batch, needsConfirm(m.Token)
	if b.channel != c || b.confirmed != confirmed || b.buffer != nil && b.buffer != m.Buffer {
		s.Flush()
		if !c.IsOpen() { // the batch was refused, so no later message may be published
			c.ReportDropped(m.Exchange, m.RoutingKey, m.Upload, confirmed)
			return nil
		}
	}
	b.channel, b.confirmed, b.buffer = c, confirmed, m.Buffer
	b.list = append(b.list, m.Publication)
	if len(b.list) >= maxBatch {
		s.Flush()
	}
	return nil
}

// Flush submits the batched settlements and publishes.
func (s *Session) Flush() {
	if s.settling {
		s.settling = false
		s.backend.sendSettlements()
	}
	b := &s.batch
	if len(b.list) == 0 {
		return
	}
	c := b.channel
	c.backend.CountPublishes(len(b.list), b.confirmed)
	var done broker.Completer = completer{c}
	if b.buffer != nil {
		b.buffer.Retain(len(b.list))
		done = &bufferCompleter{completer{c}, b.buffer}
	}
	// Publish would block the reader if an alarm has started since the messages were admitted.
	err := c.backend.Submit(c.context, b.list, done)
	for i := 0; err != nil && i < len(b.list); i++ {
		c.ReportDropped(b.list[i].Exchange, b.list[i].RoutingKey, 0, b.confirmed)
	}
	clear(b.list)
	b.list, b.buffer = b.list[:0], nil
	if err != nil {
		c.handleError(c.handler.PublishError(err))
	}
}

// singlePublish is a message that is not part of a batch.
type singlePublish struct {
	channel     *Channel
	tx          *Transaction // may be nil
	list        [1]broker.Publication
	sendBack    ReturnFunc // may be nil
	returnBytes int
	admitted    bool
	handled     bool // it was submitted, refused or added to tx
	refused     bool // submitting it has failed for another reason than a close
}

// publishSingly publishes one message after the channel's queued requests.
func (c *Channel) publishSingly(m *Message) error {
	s := c.session
	if m.Buffer != nil {
		m.Buffer.Pin()
	}
	s.Flush()
	if !c.IsOpen() { // the batch was refused, so no later message may be published
		c.ReportDropped(m.Exchange, m.RoutingKey, m.Upload, c.tx != nil || needsConfirm(m.Token))
		return nil
	}
	p := &singlePublish{channel: c, tx: c.tx, list: [1]broker.Publication{m.Publication}, sendBack: m.Return,
		returnBytes: m.ReturnBytes}
	if p.tx == nil {
		c.backend.CountPublishes(1, needsConfirm(m.Token))
		if m.Return != nil {
			c.pendingReturns.Add(1)
		}
	}
	if c.requests.Busy() || p.tx != nil && s.backend.HeldUp() || p.tx == nil && !s.backend.LetIn(1) {
		s.queued.Add(1)
		release := s.backend.HoldPublish()
		c.enqueue(len(m.Body)+m.ReturnBytes+len(m.Properties), p.run, func() { s.queued.Add(-1); release(); p.finish() })
		return nil
	}
	p.admitted = true
	if c.requests.Busy() {
		c.enqueue(0, p.run, p.finish)
		return nil
	}
	defer p.finish()
	return c.runNow(p.run)
}

// finish follows run, also if that is skipped.
func (p *singlePublish) finish() {
	if p.handled {
		return
	}
	c, m := p.channel, &p.list[0]
	confirmed := p.tx != nil || needsConfirm(m.Token)
	c.ReportDropped(m.Exchange, m.RoutingKey, m.Upload, confirmed)
	// A client learns of the others from an error, or from a missing confirm or commit.
	if !p.refused && !confirmed {
		c.dropped.Add(1)
	}
}

func (p *singlePublish) run() error {
	c, m := p.channel, &p.list[0]
	err := c.Check(m)
	p.handled = !errors.Is(err, context.Canceled)
	if err == nil && p.tx != nil {
		if err = p.tx.publish(*m, p.sendBack, p.returnBytes); err != nil {
			c.session.ReportDiscard(fsm.MessageRefused, err.Error(), m.Exchange, m.RoutingKey)
		}
	}
	if err != nil && p.tx != nil && p.tx.refused != nil {
		c.abandonUpload(m.Upload)
		p.tx.refused(err)
	} else if err != nil {
		return c.handler.PublishError(err)
	}
	if p.tx != nil {
		return nil
	}
	var done broker.Completer = completer{c}
	if p.sendBack != nil {
		done = p
	}
	if p.admitted {
		err = c.backend.Submit(c.publishing, p.list[:], done)
	} else {
		err = c.backend.Publish(c.publishing, p.list[:], done)
	}
	if err != nil {
		p.handled, p.refused = false, !errors.Is(err, context.Canceled)
		c.abandonUpload(m.Upload)
	} else if m.Upload != 0 {
		c.uploads.remove(m.Upload)
	}
	return err
}

// Complete implements broker.Completer for a message with Message.Return.
func (p *singlePublish) Complete(token uint64, r fsm.Result) {
	c := p.channel
	if r.Code == fsm.OK && r.Routed == 0 {
		c.backend.CountUnroutable(true)
		p.sendBack(fsm.StripBCC(p.list[0].Properties), p.list[0].Upload != 0)
	}
	c.answer(token, &r)
	c.pendingReturns.Add(-1)
}

// completer receives the results of messages that are dropped if they reach no queue.
type completer struct{ channel *Channel }

// Complete implements broker.Completer.
func (c completer) Complete(token uint64, r fsm.Result) {
	if r.Code == fsm.OK && r.Routed == 0 {
		c.channel.backend.CountUnroutable(token&Returned != 0)
	}
	c.channel.answer(token, &r)
}

// bufferCompleter also releases the buffer of each message.
type bufferCompleter struct {
	completer
	buffer Buffer
}

// Complete implements broker.Completer.
func (b *bufferCompleter) Complete(token uint64, r fsm.Result) {
	b.completer.Complete(token, r)
	if r.Code >= broker.NotLeader { // the proposer may still be encoding the message
		b.buffer.Pin()
	}
	b.buffer.Release()
}

// answer confirms a publish or fails the channel.
func (c *Channel) answer(token uint64, r *fsm.Result) {
	switch {
	case r.Code == fsm.OK || r.Code == fsm.QueueFull:
		if e, ok := c.handler.(Explainer); ok && token != 0 && r.Code != fsm.OK {
			e.Refused(token, r.Message)
		} else if token != 0 {
			c.handler.Confirm(token, r.Code, r.Routed > 0)
		}
	case r.Code < broker.NotLeader:
		c.Abort(c.handler.PublishError(resultError(*r)))
	case r.Code == link.Discarded && !needsConfirm(token): // an earlier publish was refused
		c.session.conn.options.Broker.DroppedPublish()
	}
	// With any other code, the outcome is unknown or the session has ended. The connection or the
	// channel is about to close.
}
