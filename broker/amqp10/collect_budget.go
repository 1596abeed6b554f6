package amqp10

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	freeCollectBytes = fsm.MaxInlineBody + maxFrameSize // a connection never waits for this much
	collectTimeout   = time.Minute
	collectRetry     = 100 * time.Millisecond // other connections may have released memory
)

// collectBudget bounds the memory of a node's incomplete messages. A transfer does not declare its size,
// so memory cannot be reserved. Instead, one connection of each vhost may exceed the limit, which rules
// out a deadlock and keeps vhosts from waiting for each other. Safe for concurrent use.
type collectBudget struct {
	limit int

	mu     sync.Mutex
	bytes  int
	exempt map[string]chan struct{} // by vhost; closed when its connection is within the limit again
}

// collectAccount is one connection's part of the budget.
type collectAccount struct {
	bytes  int
	exempt bool
}

// acquire waits until the connection may collect more bytes.
func (b *collectBudget) acquire(ctx context.Context, a *collectAccount, vhost string, bytes int) error {
	var last <-chan struct{}
	var since time.Time
	for {
		switch turn := b.tryAcquire(a, vhost, bytes); {
		case turn == nil:
			return nil
		case turn != last:
			last, since = turn, time.Now()
		case time.Since(since) >= collectTimeout:
			return amqp10.Errorf(amqp10.ResourceLimitExceeded,
				"another connection has held the memory for large messages for %v; retry, or raise --memory", collectTimeout)
		}
		select {
		case <-last:
		case <-time.After(collectRetry):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAcquire returns nil if it has charged the bytes, and otherwise what to wait for.
func (b *collectBudget) tryAcquire(a *collectAccount, vhost string, bytes int) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !a.exempt && a.bytes+bytes > freeCollectBytes && b.bytes+bytes > b.limit {
		if turn := b.exempt[vhost]; turn != nil {
			return turn
		}
		if b.exempt == nil {
			b.exempt = map[string]chan struct{}{}
		}
		b.exempt[vhost], a.exempt = make(chan struct{}), true
	}
	a.bytes, b.bytes = a.bytes+bytes, b.bytes+bytes
	return nil
}

func (b *collectBudget) release(a *collectAccount, vhost string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a.bytes, b.bytes = a.bytes-bytes, b.bytes-bytes
	if a.exempt && (a.bytes <= freeCollectBytes || b.bytes <= b.limit) {
		a.exempt = false
		close(b.exempt[vhost])
		delete(b.exempt, vhost)
	}
}
