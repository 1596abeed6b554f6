package amqp10

import (
	"bytes"
	"hash/maphash"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	// maxOtherPartial is how many bytes a connection may collect besides one message of the largest size.
	maxOtherPartial = 16 << 20
	// maxPartialMemory is how much of that stays in memory. A transfer does not declare its size, so a
	// larger message cannot reserve memory, and goes to the spool until it is complete.
	maxPartialMemory = fsm.MaxInlineBody + maxFrameSize
	// minPartialMemory replaces it while all connections together exceed Config.PartialMemory.
	minPartialMemory = 32 << 10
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
	data    spool.Buffer

	spoolFailed bool // the message stays in memory while the node's budget allows
}

// transfer collects a delivery's frames, and passes on the complete message.
func (s *session) transfer(f *amqp10.Frame) error {
	var t amqp10.Transfer
	if err := amqp10.Decode(f.Body, &t); err != nil {
		return err
	}
	link := s.link(t.Handle)
	if link == nil {
		s.conn.discard(f)
		return nil
	}
	l, ok := link.role.(*inbound)
	if !ok {
		s.fail(amqp10.Errorf(amqp10.IllegalState, "the client is the receiver on handle %d, and may not transfer", t.Handle))
		s.conn.discard(f)
		return nil
	}
	p := &l.partial
	admitted := l.admit(!p.started)
	if t.State.Descriptor() == amqp10.TypeTransactionalState && p.tx == nil && p.refusal == nil {
		if p.tx, p.refusal = s.conn.findTransaction(t.State.Field(0)); p.tx != nil {
			p.tx.incomplete++
		}
	}
	if !p.started && !t.DeliveryID.Set || p.started && t.DeliveryID.Or(p.id) != p.id {
		l.fail(amqp10.Errorf(amqp10.InvalidField, "a delivery-id is missing, or changes within a delivery"))
		admitted = false
	}
	if !admitted {
		s.conn.reportIgnoredTransfer()
		l.discardPartial()
		return nil
	}
	p.started, p.id, p.settled = true, t.DeliveryID.Or(p.id), p.settled || t.Settled || t.Aborted
	if t.MessageFormat.N != 0 {
		p.refusal = amqp10.Errorf(amqp10.NotImplemented, "message-format 0x%x is not supported", t.MessageFormat.N)
	}
	if (t.More || p.data.Len() > 0) && p.refusal == nil && !t.Aborted {
		p.refusal = l.collect(f.Payload, t.More)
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
	case p.data.Len() == 0:
		return l.receive(p.receipt, bytes.Clone(f.Payload))
	case p.data.Len() == len(p.data.Tail):
		return l.receive(p.receipt, p.data.Tail)
	}
	return l.receiveSpooled(p.receipt, &p.data)
}

// reportIgnoredTransfer tells traces of a transfer whose link may have no address.
func (n *connection) reportIgnoredTransfer() {
	n.broker.ReportDiscard(fsm.MessageDropped, "messages are discarded because their link or session has ended")
}

// collect keeps a frame's payload.
func (l *inbound) collect(payload []byte, more bool) error {
	data, n := &l.partial.data, l.session.conn
	if err := l.checkSize(data.Len() + len(payload) - convert.MaxProperties); err != nil {
		return err
	}
	if n.partialBytes > data.Len() && l.checkSize(n.partialBytes-maxOtherPartial) != nil {
		return amqp10.Errorf(amqp10.ResourceLimitExceeded, "incomplete messages on this connection have reached %d bytes; "+
			"send large messages one at a time", n.partialBytes)
	}
	data.Tail = append(data.Tail, payload...)
	n.partialBytes += len(payload)
	size, overBudget := len(data.Tail), n.countPartialMemory(len(payload))
	mustSpill := overBudget && n.partialMemory > minPartialMemory
	shouldSpill := n.partialMemory > maxPartialMemory && !l.partial.spoolFailed
	if !more || size == 0 || !mustSpill && !shouldSpill {
		return nil
	}
	switch err := data.Spill(n.server.config.Spool, maphash.String(n.server.seed, n.broker.Vhost())); {
	case err == nil:
		n.countPartialMemory(-size)
	case mustSpill:
		l.discardData()
		return spoolError(err)
	default:
		l.partial.spoolFailed = true
	}
	return nil
}

// countPartialMemory changes the memory of incomplete messages, and compares the node's with its budget.
func (n *connection) countPartialMemory(change int) (overBudget bool) {
	n.partialMemory += change
	return n.server.partialMemory.Add(int64(change)) > n.server.config.PartialMemory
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
	if l.partial.data.Len() > 0 {
		l.discardData()
	}
	l.partial = incoming{}
}

func (l *inbound) discardData() {
	data, n := &l.partial.data, l.session.conn
	n.partialBytes -= data.Len()
	n.countPartialMemory(-len(data.Tail))
	data.Reset()
}
