package client

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// A Tx collects publishes and settlements that take effect atomically when it is committed. To roll
// back, discard the Tx without calling [Tx.Commit]. Only Commit blocks or reports errors.
//
// A Tx is not safe for concurrent use.
type Tx struct {
	ch    *Channel
	ops   []native.Operation
	epoch uint64 // number of the network connection that carried the deliveries to settle; 0 if there are none
	err   error

	// once holds, by index in ops, the deliveries from streams without a cursor. Their settlements only
	// return credit, so they do not bind the transaction to a network connection.
	once map[int]*Delivery
}

// Tx starts a transaction on the channel. Nothing is sent before [Tx.Commit].
func (ch *Channel) Tx() *Tx { return &Tx{ch: ch} }

// Publish adds a publish to the transaction. m.Body must not be modified until [Tx.Commit] returns.
func (t *Tx) Publish(exchange, key string, m Message) {
	properties, err := m.properties(nil)
	if err != nil && t.err == nil {
		t.err = err
	}
	t.ops = append(t.ops, native.Operation{Kind: native.TypePublish, Exchange: exchange, RoutingKey: key, Properties: properties,
		Body: m.Body, Mandatory: m.Mandatory})
}

// Ack adds an acknowledgement to the transaction. d must belong to the transaction's channel.
func (t *Tx) Ack(d *Delivery) { t.settle(d, native.Operation{Kind: native.TypeAck}) }

// Nack adds the equivalent of [Delivery.Nack] to the transaction. d must belong to the
// transaction's channel.
func (t *Tx) Nack(d *Delivery, requeue bool) {
	t.settle(d, native.Operation{Kind: native.TypeNack, Requeue: requeue})
}

func (t *Tx) settle(d *Delivery, op native.Operation) {
	if d.auto {
		return
	}
	if t.err == nil && d.ch != t.ch {
		t.err = fmt.Errorf("%w: delivery %d belongs to another channel", ErrPreconditionFailed, d.DeliveryTag)
	}
	switch {
	case d.once && t.once == nil:
		t.once = map[int]*Delivery{len(t.ops): d}
	case d.once:
		t.once[len(t.ops)] = d
	case t.epoch != 0 && t.epoch != d.epoch && t.err == nil:
		t.err = ErrStaleDelivery
	default:
		t.epoch = d.epoch
	}
	op.Ranges = []native.Range{{From: d.DeliveryTag, To: d.DeliveryTag}}
	t.ops = append(t.ops, op)
}

// current returns the operations without the settlements in t.once that belong to an earlier network
// connection than l, which may be nil. epoch is the only connection that may carry them, or 0.
func (t *Tx) current(l *link) (ops []native.Operation, epoch uint64) {
	if epoch = t.epoch; t.once == nil {
		return t.ops, epoch
	}
	for i, op := range t.ops {
		if d := t.once[i]; d != nil {
			if l == nil || d.epoch != l.epoch {
				continue
			}
			epoch = l.epoch
		}
		ops = append(ops, op)
	}
	return ops, epoch
}

// maxTxInline limits the total size of the bodies in a transaction's frame. Further bodies are sent
// before it, in separate body part frames.
const maxTxInline = 8 << 20

// Commit sends the transaction and waits until the cluster has applied it. It returns the number of
// queues that each publish was routed to, in order. An unroutable mandatory message shows as a
// count of 0, not as an error. A transaction that publishes waits while an alarm blocks publishing.
//
// The client never resends a transaction: Commit returns [ErrOutcomeUnknown] if the network
// connection is lost before the response arrives, and the outcome is also unknown if ctx ends
// first. It returns [ErrStaleDelivery] if a delivery arrived before the last reconnection, unless that
// is from a stream without a cursor, and [ErrPreconditionFailed] if one belongs to another channel or
// there are more than [native.MaxTxOperations] operations.
//
// Commit does not reset the Tx, so a second call submits the same operations again.
func (t *Tx) Commit(ctx context.Context) ([]uint32, error) {
	if t.err != nil {
		return nil, t.err
	}
	if len(t.ops) > native.MaxTxOperations {
		return nil, fmt.Errorf("%w: transaction of %d operations exceeds the limit of %d", ErrPreconditionFailed, len(t.ops), native.MaxTxOperations)
	}
	c := t.ch.conn
	var ok native.TxOK
	k := &call{response: &ok, noRetry: true}
	err := c.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		if t.ch.closed {
			k.err = ErrClosed
			return nil
		}
		// Compare with c.link rather than c.ready, because deliveries can arrive while state is
		// still being restored after a reconnection.
		if t.epoch != 0 && (c.link == nil || c.link.epoch != t.epoch) {
			k.err = ErrStaleDelivery
			return nil
		}
		ops, epoch := t.current(c.link)
		k.onlyEpoch = epoch
		inline := 0
		for i := range ops {
			op := &ops[i]
			k.publishes = k.publishes || op.Kind == native.TypePublish
			if inline += len(op.Body); !isReply(op.Exchange, op.RoutingKey) && (len(op.Body) > native.MaxInlineBody || len(op.Body) > 0 && inline > maxTxInline) {
				inline -= len(op.Body)
				b = c.appendParts(b, t.ch.number, op.Body, &op.Upload)
			}
		}
		k.last = len(b)
		b = native.Append(b, &native.Tx{Head: t.ch.head(rid), Operations: ops})
		if size := len(b) - k.last - native.HeaderBytes; size > native.DefaultFrameMax {
			k.err = fmt.Errorf("%w: transaction of %d bytes, excluding bodies, exceeds the limit of %d", ErrContentTooLarge, size-inline, native.DefaultFrameMax-inline)
			return nil
		}
		return b
	})
	if err == nil && t.once != nil {
		c.mu.Lock()
		for _, d := range t.once {
			d.decided = true
		}
		c.mu.Unlock()
	}
	return ok.Routed, err
}
