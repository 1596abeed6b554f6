package dispatch

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/fsm"
)

// stallClock measures the time in which a queue has consumers, of which none can take a message.
// Times are measured from Env.Began. Guarded by the dispatcher's mu.
type stallClock struct {
	stalled bool
	since   time.Duration
	total   time.Duration // of the stalls that have ended
}

// set starts or ends a stall at time now.
func (c *stallClock) set(stalled bool, now time.Duration) {
	c.total, c.stalled, c.since = c.read(now), stalled, now
}

// read returns the time spent in stalls until now.
func (c *stallClock) read(now time.Duration) time.Duration {
	if c.stalled {
		return c.total + now - c.since
	}
	return c.total
}

// Meter returns the queue's meter. The dispatcher counts deliveries to consumers; its caller counts
// gets and acknowledgements.
func (d *Dispatcher) Meter() *traffic.Meter { return &d.meter }

// Traffic returns the counts of the queue's meter, and the metrics Unacked and Stalled.
func (d *Dispatcher) Traffic() traffic.Values {
	v := d.meter.Values()
	d.mu.Lock()
	defer d.mu.Unlock()
	v[traffic.Unacked] = int64(d.unacked.n)
	v[traffic.Stalled] = d.stalls.read(time.Since(d.env.Began)).Milliseconds()
	return v
}

// HeldRuns returns all unacknowledged messages, including those that are being requeued.
func (d *Dispatcher) HeldRuns() []fsm.Run {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unacked.runs(&runSet{})
}

// SoleConsumers returns the exclusive and the single active consumer. Each is nil if there is none.
func (d *Dispatcher) SoleConsumers() (exclusive, active Sink) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.exclusive != nil {
		exclusive = d.exclusive.Sink
	}
	if c := cmp.Or(d.active, d.consumers.first()); d.single && c != nil {
		active = c.Sink
	}
	return exclusive, active
}
