package connio

import (
	"context"
	"sync"
	"time"
)

const (
	// MaxReplyBacklog bounds the bytes of direct replies that wait for one connection's socket.
	MaxReplyBacklog = 64 << 20
	// minReplyBacklog is how many bytes of replies may always wait for a connection, even if other
	// connections have used up the shared budget.
	minReplyBacklog = MaxBuffered - highWater
	// ReplyStallTimeout is how long a responder waits for a requester that makes no progress.
	ReplyStallTimeout = 10 * time.Second
)

// ReplyBudget bounds the direct replies that wait for one connection. Safe for concurrent use.
type ReplyBudget struct {
	shared *Budget // shared by all connections

	mu      sync.Mutex
	bytes   int64
	stalled bool          // a wait timed out, and nothing has been released since
	freed   chan struct{} // closed by Release; nil while no responder waits
}

// NewReplyBudget returns a connection's ReplyBudget, which is charged to shared.
func NewReplyBudget(shared *Budget) *ReplyBudget { return &ReplyBudget{shared: shared} }

// Acquire waits until a reply of the given size fits; below minReplyBacklog it always does. It
// fails if the context ends, done is closed, or nothing is released for ReplyStallTimeout. After a
// timeout it does not wait again until something is released.
func (b *ReplyBudget) Acquire(ctx context.Context, done <-chan struct{}, size int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.bytes >= minReplyBacklog && (b.bytes+size > MaxReplyBacklog || b.shared.bytes.Load()+size > b.shared.limit) {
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
		case <-time.After(ReplyStallTimeout):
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

// Release undoes Acquire.
func (b *ReplyBudget) Release(size int64) {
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
