package client

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// prefetchHorizon is how much waiting work Handle prefetches for each handler. It covers the round
// trip to the leader, so handlers that take longer gain little from a prefetch.
const prefetchHorizon = 20 * time.Millisecond

// prefetchTuner sets the prefetch of a Handle call from the time that its handlers take. Safe for
// concurrent use.
type prefetchTuner struct {
	lowest, highest int
	// apply changes the prefetch, and reports whether that was possible. It is called with mu held.
	apply func(prefetch uint32) bool

	mu      sync.Mutex
	current int
	calls   int // handler calls in this round, which ends after current calls or a slow one
	total   time.Duration
}

// observe records the duration of a handler call. The prefetch at most doubles in a round.
func (t *prefetchTuner) observe(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls, t.total = t.calls+1, t.total+took
	if t.calls < t.current && t.total <= time.Duration(t.current)*prefetchHorizon {
		return
	}
	mean := max(t.total/time.Duration(t.calls), time.Microsecond)
	t.calls, t.total = 0, 0
	next := min(t.lowest*(1+int(prefetchHorizon/mean)), 2*t.current, t.highest)
	if next != t.current && t.apply(uint32(next)) {
		t.current = next
	}
}

// setPrefetch changes the prefetch of a running consumer, without waiting for the response. It
// returns false while the connection is not ready.
func (s *Consumer) setPrefetch(prefetch uint32) bool {
	c := s.ch.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.ready
	if l == nil || !l.hello.Resumes || s.ch.consumers[s.Tag()] != s {
		return false
	}
	s.prefetch = prefetch
	qos := native.Qos{Head: s.ch.head(c.nextRID()), PrefetchCount: prefetch}
	l.out = native.Append(l.out, &native.ConsumerQos{Qos: qos, ConsumerTag: s.Tag()})
	l.signal()
	return true
}
