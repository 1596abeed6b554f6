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
	ch  *Channel
	ops []native.Operation
	err error

	settled map[int]*Delivery // the deliveries that the transaction settles, by index in ops

	publishes int             // number of publishes in ops
	required  []requiredRoute // the publishes that must reach a queue
}

// requiredRoute is a publish that must reach a queue.
type requiredRoute struct {
	index         int // among the transaction's publishes
	exchange, key string
}

// Tx starts a transaction on the channel. Nothing is sent before [Tx.Commit].
func (ch *Channel) Tx() *Tx { return &Tx{ch: ch} }

// Publish adds a publish to the transaction. m.Body must not be modified until [Tx.Commit] returns.
func (t *Tx) Publish(exchange, key string, m Message) {
	properties, err := m.properties(nil)
	if err != nil && t.err == nil {
		t.err = err
	}
	if m.needsQueue(exchange, key) {
		t.required = append(t.required, requiredRoute{t.publishes, exchange, key})
	}
	t.publishes++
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
	if t.settled == nil {
		t.settled = map[int]*Delivery{}
	}
	t.settled[len(t.ops)] = d
	op.Ranges = []native.Range{{From: d.DeliveryTag, To: d.DeliveryTag}}
	t.ops = append(t.ops, op)
}

// check returns ErrStaleDelivery if the connection has lost one of the transaction's deliveries.
// Those from a stream without a cursor do not count, because settling them only returns credit.
// binding tells whether there are others. The caller holds the connection's mu.
func (t *Tx) check() (binding bool, err error) {
	for _, d := range t.settled {
		if binding = binding || !d.once; !d.once && !d.isValid() {
			return true, ErrStaleDelivery
		}
	}
	return binding, nil
}

// prepare returns the operations to send, and decides what becomes of k if its network connection
// ends. The caller holds the connection's mu.
func (t *Tx) prepare(k *call) (ops []native.Operation) {
	var tags []uint64
	var acknowledged []held // from cursors
	fromStream := false
	for i, op := range t.ops {
		d := t.settled[i]
		if d != nil && !d.isValid() {
			continue
		}
		if ops = append(ops, op); d == nil {
			continue
		}
		tags, fromStream = append(tags, d.DeliveryTag), fromStream || d.fromStream
		if e, ok := t.ch.noteStreamRequeue(d.DeliveryTag); ok && !op.Requeue { // until the outcome is known
			acknowledged = append(acknowledged, e)
		}
	}
	if fromStream { // its messages stay, so they do not show whether the transaction took effect
		k.onlyEpoch = t.ch.conn.epoch
	} else {
		k.settles = tags
	}
	k.onSuccess = func(*call) {
		t.ch.held.remove(tags...)
		for _, e := range acknowledged {
			delete(e.consumer.stream.requeued, e.offset)
		}
		for _, d := range t.settled {
			d.decided = true
		}
	}
	return ops
}

// maxTxInline limits the total size of the bodies in a transaction's frame. Further bodies are sent
// before it, in separate body part frames.
const maxTxInline = 8 << 20

// Commit sends the transaction and waits until the cluster has applied it. It returns the number of
// queues that each publish was routed to, in order. A transaction that publishes waits while an
// alarm blocks publishing.
//
// If a message reaches no queue and [Channel.Publish] would fail for that reason, Commit returns the
// counts and [ErrReturned]. The rest of the transaction has then taken effect, so do not repeat it.
//
// If the network connection is lost before the response arrives, the client resends the transaction
// only if that has certainly had no effect, because the next leader still has all deliveries that
// it settles. Otherwise, and always for deliveries from a stream, Commit returns
// [ErrOutcomeUnknown]. The outcome is also unknown if ctx ends first. Commit returns
// [ErrStaleDelivery] if the connection has lost a delivery, unless that is from a stream without a
// cursor, and [ErrPreconditionFailed] if one belongs to another channel or there are more than
// [native.MaxTxOperations] operations.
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
	c.mu.Lock()
	binding, err := t.check()
	c.mu.Unlock()
	if binding && err == nil {
		c.awaitLive(ctx, nil) // doBytes reports why it has failed
	}
	var ok native.TxOK
	k := &call{response: &ok, noRetry: true}
	err = c.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		if t.ch.closed {
			k.err = ErrClosed
			return nil
		}
		if _, k.err = t.check(); k.err != nil {
			return nil
		}
		ops := t.prepare(k)
		inline := 0
		for i := range ops {
			op := &ops[i]
			k.publishes = k.publishes || op.Kind == native.TypePublish
			inline += len(op.Body)
			if !isReply(op.Exchange, op.RoutingKey) && (len(op.Body) > native.MaxInlineBody || len(op.Body) > 0 && inline > maxTxInline) {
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
	if err != nil {
		return nil, err
	}
	for _, r := range t.required {
		if r.index < len(ok.Routed) && ok.Routed[r.index] == 0 {
			return ok.Routed, fmt.Errorf("the transaction was committed without a message: %w", &ReturnError{r.exchange, r.key})
		}
	}
	return ok.Routed, nil
}
