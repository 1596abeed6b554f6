package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/largebody"
)

// CheckBodySize returns an error with the code fsm.ContentTooLarge if a message body of the given
// size does not fit the memory budget. A follower knows only its own budget, so the leader may
// still refuse the body.
func (b *Broker) CheckBodySize(bytes uint64) error {
	return largebody.CurrentLimits(b.flow).CheckBody(bytes)
}

// CheckTransactionSize is like CheckBodySize for a transaction, without the bodies that it has
// uploaded in parts.
func (b *Broker) CheckTransactionSize(bytes uint64) error {
	return largebody.CurrentLimits(b.flow).CheckTransaction(bytes)
}

// InlineTransactionBytes returns the size from which a transaction should upload further bodies in
// parts. It is well below the limit of CheckTransactionSize.
func (b *Broker) InlineTransactionBytes() int64 {
	return largebody.CurrentLimits(b.flow).InlineTransactionBytes()
}

// CheckRequestSize is like CheckBodySize for an HTTP request that contains a message.
func (b *Broker) CheckRequestSize(bytes uint64) error {
	return largebody.CurrentLimits(b.flow).CheckRequest(bytes)
}

// ReserveIncoming reserves memory for a body that the caller is about to read and pass to
// Session.Upload, which copies it. It waits until earlier large bodies are in message files, and then
// delays large deliveries until release is called or ctx ends. It does not wait for deliveries,
// since the body may be one of them.
//
// A body of up to half the size limit needs no reservation: it fits beside the largest upload and
// the largest delivery.
func (b *Broker) ReserveIncoming(ctx context.Context, bytes int) (release func()) {
	return largebody.ReserveIncoming(ctx, b.flow, b.outgoing.Large, bytes)
}
