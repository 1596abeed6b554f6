package dispatch

import "sync"

// Window is the prefetch credit that a set of consumers shares, such as those of one AMQP channel.
// It also identifies the recipient of a message group whose messages were taken by gets.
//
// A Window is guarded by a mutex of its owner, so that a delivery updates the credit and the
// owner's state under one lock. All methods require that lock.
type Window struct {
	mu        *sync.Mutex
	limit     uint32 // shared prefetch limit; 0 for none
	used      int    // unacknowledged deliveries to consumers, including requeues in flight
	consumers map[*Consumer]struct{}

	shares        map[*Dispatcher]*creditShare // credit offered to each queue with a length limit
	creditChanged map[*Dispatcher]struct{}     // queues whose credit changed since the last UnlockAndClaim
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

// UnlockAndClaim releases the lock. For each length-limited queue whose consumers' credit changed,
// it then adjusts the number of messages claimed for them, so that the change reaches the log
// before the client's next publish. The caller holds no dispatcher's lock.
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
