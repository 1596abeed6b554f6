package dispatch

import "sync"

// Window is the credit that a set of consumers shares, such as those of one AMQP channel. It is
// also the holder of the message groups that gets take.
//
// A Window is guarded by a mutex of its owner, so that a delivery updates the credit and the
// owner's state under one lock. All methods require that lock.
type Window struct {
	mu        *sync.Mutex
	limit     uint32 // 0 for none
	used      int    // unacknowledged deliveries to consumers, including requeues in flight
	consumers map[*Consumer]struct{}

	shares        map[*Dispatcher]*creditShare // of the limited queues that it consumes from
	creditChanged map[*Dispatcher]struct{}     // those whose share changed since UnlockAndClaim
}

// NewWindow returns an unlimited Window that is guarded by mu.
func NewWindow(mu *sync.Mutex) *Window { return &Window{mu: mu} }

// Add adds a consumer that has not joined its dispatcher yet.
func (w *Window) Add(c *Consumer) {
	if w.consumers == nil {
		w.consumers = map[*Consumer]struct{}{}
	}
	c.window = w
	w.consumers[c] = struct{}{}
}

// Remove stops deliveries to a consumer immediately. Its unacknowledged deliveries keep using
// credit. The caller must still call Dispatcher.Leave, after releasing the lock.
func (w *Window) Remove(c *Consumer) {
	delete(w.consumers, c)
	c.cancelled = true
}

// Limit returns the limit on the consumers' unacknowledged deliveries, or 0 if there is none.
func (w *Window) Limit() uint32 { return w.limit }

// Used returns the number of deliveries that count against the limit.
func (w *Window) Used() int { return w.used }

// SetLimit changes the limit. Release the lock with UnlockAndClaim afterwards.
func (w *Window) SetLimit(limit uint32) {
	w.limit = limit
	w.updateShares()
	w.Unpark()
}

// Unpark makes the dispatchers consider all consumers of the window again, for example after their
// connection has become writable. The caller holds the lock.
func (w *Window) Unpark() {
	for c := range w.consumers {
		c.unpark()
	}
}

// UnlockAndClaim releases the lock and adjusts the claims of the limited queues whose credit
// changed, so that the client's next publish finds the new credit in the log. The caller holds no
// dispatcher's lock.
func (w *Window) UnlockAndClaim() {
	if len(w.creditChanged) == 0 {
		w.mu.Unlock()
		return
	}
	dispatchers := make([]*Dispatcher, 0, 4)
	for d := range w.creditChanged {
		dispatchers = append(dispatchers, d)
	}
	clear(w.creditChanged)
	w.mu.Unlock()
	for _, d := range dispatchers {
		d.mu.Lock()
		d.balance()
		d.mu.Unlock()
	}
}
