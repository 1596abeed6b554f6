package broker

import (
	"context"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
)

const (
	// maxBacklogWait limits how long ReserveIncoming waits, because the sender may time out.
	maxBacklogWait = 10 * time.Second
	// maxIncomingHold limits how long ReserveIncoming delays deliveries, whose consumers may be what
	// makes room for the message.
	maxIncomingHold = 30 * time.Second
)

// ReserveIncoming makes room for a body that the caller is about to read into memory and pass to
// Session.Upload, which copies it. It waits until earlier large bodies are in message files, and then
// delays large deliveries until release is called or ctx ends. It does not wait for deliveries,
// since the body may be one of them.
//
// A body of up to half the size limit needs no reservation: it fits beside the largest upload and
// the largest delivery.
func (b *Broker) ReserveIncoming(ctx context.Context, bytes int) (release func()) {
	limits := b.sizeLimits()
	if limits.budget == 0 || uint64(bytes) <= max(limits.share(largeShare)/2, connio.MediumBody) {
		return func() {}
	}
	for began := time.Now(); b.flow.Backlog() > 0 && ctx.Err() == nil && time.Since(began) < maxBacklogWait; {
		select {
		case <-time.After(connio.ReserveRetry):
		case <-ctx.Done():
		}
	}
	pool := b.outgoing.Large
	pool.Acquire(int64(bytes))
	held, release := context.WithTimeout(ctx, maxIncomingHold)
	context.AfterFunc(held, func() { pool.Release(int64(bytes)) })
	runtime.GC() // the runtime would free the previous bodies only after this one is resident
	return release
}
