package holder

import (
	"context"
	"sync"
	"time"
)

// countDelay is how long the counters of a channel accumulate before they are sent.
const countDelay = 50 * time.Millisecond

// outbox sends on behalf of goroutines that must not call the leader, such as those that handle the
// leader's messages.
type outbox struct {
	wake chan struct{} // capacity 1

	mu       sync.Mutex
	sessions []*Session // those with operations or credit to send
	counters []*counters
}

// flushLater has a session flushed soon. It does not block.
func (o *outbox) flushLater(s *Session) {
	if s.inOutbox.CompareAndSwap(false, true) {
		o.mu.Lock()
		o.sessions = append(o.sessions, s)
		o.mu.Unlock()
		signal(o.wake)
	}
}

// countLater has counters sent within countDelay. It does not block.
func (o *outbox) countLater(c *counters) {
	if !c.inOutbox.Load() && c.inOutbox.CompareAndSwap(false, true) {
		o.mu.Lock()
		o.counters = append(o.counters, c)
		first := len(o.counters) == 1
		o.mu.Unlock()
		if first {
			signal(o.wake)
		}
	}
}

func (o *outbox) run(ctx context.Context) {
	var due <-chan time.Time
	var sessions []*Session
	for {
		select {
		case <-o.wake:
		case <-due:
			due = nil
			o.sendCounts()
		case <-ctx.Done():
			return
		}
		o.mu.Lock()
		sessions, o.sessions = o.sessions, sessions[:0]
		if due == nil && len(o.counters) > 0 {
			due = time.After(countDelay)
		}
		o.mu.Unlock()
		for _, s := range sessions {
			s.inOutbox.Store(false)
			s.flush()
		}
		clear(sessions)
	}
}

func (o *outbox) sendCounts() {
	o.mu.Lock()
	list := o.counters
	o.counters = nil
	o.mu.Unlock()
	for _, c := range list {
		c.inOutbox.Store(false)
		c.send()
	}
}
