package amqp10

import (
	"bytes"
	"slices"

	"github.com/warrenmq/warren/broker/internal/convert"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	// maxOtherPartial is how many bytes a connection may collect besides one message of the largest size.
	maxOtherPartial = 16 << 20
	// minChunk is the size up to which the payloads of small frames are joined.
	minChunk = 32 << 10
)

// receipt identifies an incoming delivery for its outcome.
type receipt struct {
	id      uint32
	settled bool         // the client expects no outcome
	tx      *transaction // may be nil
}

// incoming is the delivery that a link is receiving.
type incoming struct {
	receipt
	started bool
	refusal error // the remaining frames are discarded
	chunks  [][]byte
	bytes   int
}

// transfer collects a delivery's frames, and passes on the complete message.
func (s *session) transfer(f *amqp10.Frame) error {
	var t amqp10.Transfer
	if err := amqp10.Decode(f.Body, &t); err != nil {
		return err
	}
	link := s.link(t.Handle)
	if link == nil {
		return nil
	}
	l, ok := link.role.(*inbound)
	if !ok {
		s.fail(amqp10.Errorf(amqp10.IllegalState, "the client is the receiver on handle %d, and may not transfer", t.Handle))
		return nil
	}
	p := &l.partial
	admitted := l.admit(!p.started)
	if t.State.Descriptor() == amqp10.TypeTransactionalState && p.tx == nil && p.refusal == nil {
		if p.tx, p.refusal = s.findTransaction(t.State.Field(0)); p.tx != nil {
			p.tx.incomplete++
		}
	}
	if !p.started && !t.DeliveryID.Set || p.started && t.DeliveryID.Or(p.id) != p.id {
		l.fail(amqp10.Errorf(amqp10.InvalidField, "a delivery-id is missing, or changes within a delivery"))
		admitted = false
	}
	if !admitted {
		l.discardPartial()
		return nil
	}
	p.started, p.id, p.settled = true, t.DeliveryID.Or(p.id), p.settled || t.Settled || t.Aborted
	if t.MessageFormat.N != 0 {
		p.refusal = amqp10.Errorf(amqp10.NotImplemented, "message-format 0x%x is not supported", t.MessageFormat.N)
	}
	if (t.More || p.chunks != nil) && p.refusal == nil && !t.Aborted {
		p.refusal = l.collect(f.Payload)
	}
	if t.More && !t.Aborted && !is(p.refusal, amqp10.MessageSizeExceeded) {
		return nil
	}
	defer l.discardPartial()
	if p.tx != nil {
		p.tx.incomplete--
	}
	switch {
	case t.Aborted:
		l.answer(p.receipt, nil)
		return nil
	case p.refusal != nil:
		return l.refuse(p.receipt, p.refusal)
	case p.chunks == nil:
		return l.receive(p.receipt, bytes.Clone(f.Payload))
	}
	message := slices.Concat(p.chunks...)
	p.chunks = nil
	return l.receive(p.receipt, message)
}

// collect keeps a frame's payload. It blocks while the node has no memory for it.
func (l *inbound) collect(payload []byte) error {
	p, n := &l.partial, l.session.conn
	if err := l.checkSize(p.bytes + len(payload) - convert.MaxProperties); err != nil {
		return err
	}
	if n.collected.bytes > p.bytes && l.checkSize(n.collected.bytes-maxOtherPartial) != nil {
		return amqp10.Errorf(amqp10.ResourceLimitExceeded, "incomplete messages on this connection have reached %d bytes; "+
			"send large messages one at a time", n.collected.bytes)
	}
	n.broker.Flush()
	if err := n.server.collecting.acquire(n.Context(), &n.collected, n.broker.Vhost(), len(payload)); err != nil {
		return err
	}
	p.bytes += len(payload)
	if last := len(p.chunks) - 1; last >= 0 && len(p.chunks[last]) < minChunk {
		p.chunks[last] = append(p.chunks[last], payload...)
	} else {
		p.chunks = append(p.chunks, bytes.Clone(payload))
	}
	return nil
}

// checkSize returns an error if a body of at least this size is too large.
func (l *inbound) checkSize(size int) error {
	if limit := l.session.conn.server.config.MaxMessage; size > int(limit) {
		return amqp10.Errorf(amqp10.MessageSizeExceeded, "the message exceeds the maximum of %d bytes (--max-message-size)", limit)
	}
	if size <= fsm.MaxInlineBody {
		return nil
	}
	if err := l.session.CheckBodySize(uint64(size)); err != nil {
		return amqp10.Errorf(amqp10.MessageSizeExceeded, "%s", errorOf(err).Description)
	}
	return nil
}

// discardPartial forgets the current delivery. If that is incomplete, its transaction cannot commit.
func (l *inbound) discardPartial() {
	if n := l.session.conn; l.partial.bytes > 0 {
		n.server.collecting.release(&n.collected, n.broker.Vhost(), l.partial.bytes)
	}
	l.partial = incoming{}
}
