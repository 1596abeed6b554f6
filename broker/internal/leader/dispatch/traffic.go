package dispatch

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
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

// unackedTotals sums the unacknowledged messages of the open dispatchers, by vhost. The zero value
// is empty. Safe for concurrent use.
type unackedTotals struct {
	mu      sync.Mutex
	byVhost map[string]*unackedTotal
}

type unackedTotal struct {
	vhost       string
	messages    atomic.Int64
	dispatchers int // guarded by the mu of unackedTotals
}

func (t *unackedTotal) add(n int) {
	if t != nil {
		t.messages.Add(int64(n))
	}
}

// join returns the total for a new dispatcher.
func (u *unackedTotals) join(vhost string) *unackedTotal {
	u.mu.Lock()
	defer u.mu.Unlock()
	t := u.byVhost[vhost]
	if t == nil {
		if u.byVhost == nil {
			u.byVhost = map[string]*unackedTotal{}
		}
		t = &unackedTotal{vhost: vhost}
		u.byVhost[vhost] = t
	}
	t.dispatchers++
	return t
}

// leave takes a dispatcher's unacknowledged messages out of their total, now and in future.
func (u *unackedTotals) leave(unacked *runSet) {
	t := unacked.total
	t.add(-unacked.n)
	unacked.total = nil
	u.mu.Lock()
	defer u.mu.Unlock()
	t.dispatchers--
	if t.dispatchers == 0 {
		delete(u.byVhost, t.vhost)
	}
}

// Unacked returns the number of unacknowledged messages in a vhost, without visiting its queues.
func (e *Env) Unacked(vhost string) uint64 {
	e.unacked.mu.Lock()
	defer e.unacked.mu.Unlock()
	if t := e.unacked.byVhost[vhost]; t != nil {
		return uint64(t.messages.Load())
	}
	return 0
}

// Consumers returns the queue's consumers.
func (d *Dispatcher) Consumers() []*Consumer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.consumers.all()
}
