package holder

import (
	"bytes"
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// Annotate applies an fsm.Annotate to a delivery that is unacknowledged or taken by a transaction.
// It does nothing for any other tag, or for a stream. The request needs no receipt, because
// repeating it changes nothing.
func Annotate(ctx context.Context, ch *Channel, tag uint64, fields []byte) error {
	d, ok := ch.heldFromQueue(tag)
	if !ok || len(fields) == 0 {
		return nil
	}
	// The request may outlive a cancelled call, so it gets its own copy of the fields.
	return ch.do(ctx, link.Request{Kind: link.Annotate, Annotation: &link.Annotation{Queue: d.queue,
		Sequence: d.sequence, DeliveryCount: uint64(d.count), Fields: bytes.Clone(fields)}})
}

// heldFromQueue returns an unacknowledged or taken delivery, unless it comes from a stream.
func (ch *Channel) heldFromQueue(tag uint64) (delivery, bool) {
	ch.session.mu.Lock()
	defer ch.session.mu.Unlock()
	d, ok := ch.taken[tag]
	ch.unacked.sort()
	if i, found := ch.unacked.search(tag); found && !ch.unacked.list[i].removed {
		d, ok = ch.unacked.list[i], true
	}
	return d, ok && !ch.closed && !d.consumer.readsStream()
}
