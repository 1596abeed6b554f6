package frontend

import (
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// Once a session's transactions hold InlineTransactionBytes, bodies of minTxUpload bytes or more go
// to the log in parts, so that the log entry of a commit stays small.
const minTxUpload = 32 << 10

// Body sends a message's body to the log in parts as it arrives, so that the protocol need not
// buffer it. If the message is not published, the parts are dropped when the channel closes.
type Body struct {
	// Upload is the value of Message.Upload that publishes the complete body.
	Upload uint64

	channel       *Channel
	exchange, key string
	size, written uint64
	kept          bool
	skipped       atomic.Bool
}

// MayReturn reports whether the protocol must still keep the body for Message.Return. It need not once
// the leader skips the parts, because the publish will be refused.
func (b *Body) MayReturn() bool { return !b.skipped.Load() || broker.IsReply(b.exchange, b.key) }

// CheckBodySize returns the protocol's error if the nodes have no memory for a body of this size.
func (c *Channel) CheckBodySize(size uint64) error {
	if err := c.session.limits.CheckBodySize(size); err != nil {
		return c.handler.PublishError(markOverBudget(err))
	}
	return nil
}

// BeginBody starts a body of size bytes. kept says that the protocol keeps a copy for Message.Return.
func (c *Channel) BeginBody(exchange, routingKey string, size uint64, kept bool) *Body {
	c.session.lastUpload++
	b := &Body{Upload: c.session.lastUpload, channel: c, exchange: exchange, key: routingKey, size: size, kept: kept}
	c.uploads.add(b.Upload)
	return b
}

// Append takes ownership of the next part and queues it, so that reading continues while it is
// blocked or throttled. A refusal fails the channel.
func (b *Body) Append(part []byte) {
	c, s, offset := b.channel, b.channel.session, b.written
	b.written += uint64(len(part))
	if s.alarms.Blocked() {
		s.block(s.alarms.ShortOf())
	}
	c.Do(len(part), func() error {
		err := s.backend.permitPublish(b.exchange, b.key, nil) // before the body reaches the log
		if err == nil {
			err = c.backend.SendPart(c.publishing, b.Upload, offset, b.size, part, b.kept, 0, partCompleter{b})
		}
		if err == nil {
			return nil
		}
		switch broker.AsError(err).Code {
		case fsm.AccessRefused, fsm.ContentTooLarge, fsm.PreconditionFailed:
			b.reportRefused(err)
			return c.handler.PublishError(markOverBudget(err))
		}
		return err
	})
}

// needsParts reports whether a complete body goes to the log in parts. Direct replies bypass the log.
func (c *Channel) needsParts(p *broker.Publication) bool {
	s, size := c.session, len(p.Body)
	large := size > fsm.MaxInlineBody ||
		size >= minTxUpload && c.tx != nil && s.txBytes.Load() >= s.limits.InlineTransactionBytes()
	return large && !broker.IsReply(p.Exchange, p.RoutingKey)
}

// uploadBody replaces the body of m with an upload.
func (c *Channel) uploadBody(m *Message) {
	b := c.BeginBody(m.Exchange, m.RoutingKey, uint64(len(m.Body)), m.Return != nil)
	for part := range slices.Chunk(m.Body, fsm.MaxInlineBody) {
		b.Append(part)
	}
	if m.Return != nil {
		m.ReturnBytes += len(m.Body)
	}
	m.Body, m.Upload = nil, b.Upload
}

// partCompleter fails the channel if the state machine refuses a part. A discarded part follows a
// refusal, which has already done so.
type partCompleter struct{ *Body }

// Complete implements broker.Completer.
func (p partCompleter) Complete(_ uint64, r fsm.Result) {
	if r.Routed == link.PartSkipped {
		p.skipped.Store(true)
	}
	if r.Code != fsm.OK && r.Code != link.Discarded {
		p.reportRefused(resultError(r))
		p.channel.Abort(p.channel.handler.PublishError(markOverBudget(resultError(r))))
	}
}
