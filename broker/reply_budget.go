package broker

import (
	"context"
	"sync"
	"time"
)

const (
	// MaxReplyBacklog bounds the bytes of direct replies that wait for one connection's socket.
	maxReplyBacklog = 64 << 20
	// minReplyBacklog may wait for each connection, even if others have used the shared budget.
	minReplyBacklog = outgoingMax - highWater
	// replyStallTimeout is how long a responder waits for a requester that makes no progress.
	replyStallTimeout = 10 * time.Second
)

// replyBudget bounds the direct replies that wait for one connection. Safe for concurrent use.
type replyBudget struct {
	shared *allowance // shared by all connections

	mu      sync.Mutex
	bytes   int64
	stalled bool          // a wait timed out, and nothing has been released since
	freed   chan struct{} // closed by release; nil while no responder waits
}

// acquire waits until a reply of the given size fits; below minReplyBacklog it always does. It
// fails if the context ends, done is closed, or nothing is released for replyStallTimeout. After a
// timeout it does not wait again until something is released.
func (b *replyBudget) acquire(ctx context.Context, done <-chan struct{}, size int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.bytes >= minReplyBacklog && (b.bytes+size > maxReplyBacklog || b.shared.bytes.Load()+size > b.shared.limit) {
		if b.stalled {
			return false
		}
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		freed, cancelled := b.freed, false
		b.mu.Unlock()
		select {
		case <-freed:
		case <-time.After(replyStallTimeout):
		case <-done:
			cancelled = true
		case <-ctx.Done():
			cancelled = true
		}
		b.mu.Lock()
		if cancelled {
			return false
		}
		b.stalled = b.freed == freed
	}
	b.bytes += size
	b.shared.bytes.Add(size)
	return true
}

// release undoes acquire.
func (b *replyBudget) release(size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	b.shared.bytes.Add(-size)
	b.stalled = false
	if b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
}
