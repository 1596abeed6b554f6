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

// Holders describes the messages that consumers hold, and the consumers that have the queue to
// themselves.
type Holders struct {
	Unacked           []fsm.Run
	Exclusive, Active Sink // the exclusive and the single active consumer; nil if there is none
}

// Holders returns the current holders. Its cost is proportional to the unacknowledged messages.
func (d *Dispatcher) Holders() (h Holders) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h.Unacked = d.unacked.runs(&runSet{})
	if d.exclusive != nil {
		h.Exclusive = d.exclusive.Sink
	}
	if active := cmp.Or(d.active, d.consumers.first()); d.single && active != nil {
		h.Active = active.Sink
	}
	return h
}
