package dispatch

import "sync"

// Window is the prefetch credit that a set of consumers shares, such as those of one AMQP channel.
// It also identifies the recipient of a message group whose messages were taken by gets.
//
// A Window is guarded by a mutex of its owner, so that a delivery updates the credit and the
// owner's state under one lock. All methods require that lock.
type Window struct {
	mu     *sync.Mutex
	limit  uint32                 // shared prefetch limit; 0 for none
	used   int                    // unacknowledged deliveries to consumers, including requeues in flight
	parked map[*Consumer]struct{} // the consumers that have been parked since the last Unpark

	shares        map[*Dispatcher]*creditShare // credit offered to each queue with a length limit
	creditChanged map[*Dispatcher]struct{}     // queues whose credit changed since the last UnlockAndClaim
}

// NewWindow returns an unlimited Window that is guarded by mu.
func NewWindow(mu *sync.Mutex) *Window { return &Window{mu: mu} }

// Add adds a consumer that has not joined its dispatcher yet.
func (w *Window) Add(c *Consumer) { c.window = w }

// Remove stops deliveries to a consumer immediately. Its unacknowledged deliveries keep using
// credit. The caller must still call Dispatcher.Leave, after releasing the lock.
func (w *Window) Remove(c *Consumer) {
	delete(w.parked, c)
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

// noteParked records that Unpark must resume a consumer.
func (w *Window) noteParked(c *Consumer) {
	if c.listed || c.cancelled {
		return
	}
	if w.parked == nil {
		w.parked = map[*Consumer]struct{}{}
	}
	w.parked[c], c.listed = struct{}{}, true
}

// maxReusedParked is the largest Window.parked that is reused. Iterating over a map takes time
// proportional to the largest size that it ever had.
const maxReusedParked = 8

// Unpark makes the dispatchers consider all consumers of the window again, for example after their
// connection has become writable. It does not wake the queues that had nothing to deliver. The
// caller holds the lock.
func (w *Window) Unpark() {
	for c := range w.parked {
		c.listed = false
		c.unpark()
	}
	if len(w.parked) > maxReusedParked {
		w.parked = nil
	}
	clear(w.parked)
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
