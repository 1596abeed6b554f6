package dispatch

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/fsm"
)

// deliveryLimits enforces a queue's pause, delivery rate and limit on unacknowledged deliveries.
// Everything that counts the consumers' credit must also obey Dispatcher.allowed. Guarded by the
// dispatcher's mu.
type deliveryLimits struct {
	fsm.DeliveryRules
	spacing fairshare.Spacing
	// withheld is set if the last batch ended at a limit or a pause.
	withheld bool
}

// age returns the time since Env.Began.
func (d *Dispatcher) age() time.Duration { return time.Since(d.env.Began) }

// UpdateRules puts the queue's current fsm.DeliveryRules into effect. It does not block, but no
// delivery starts after it has found the queue paused.
func (d *Dispatcher) UpdateRules() {
	rules := d.env.Machine.DeliveryRules(d.queue.Number)
	d.paused.Store(rules.Paused)
	schedules := d.env.Machine.Schedules(d.queue.Number)
	d.mu.Do(func() {
		d.early.possible = schedules
		if d.closed || d.limits == nil && rules == (fsm.DeliveryRules{}) {
			return
		}
		d.setRules(rules)
		d.reduceMarks(d.credit(), false)
		d.balance()
		d.Wake()
	})
}

// setRules replaces the rules. The caller holds mu.
func (d *Dispatcher) setRules(rules fsm.DeliveryRules) {
	switch l := d.limits; {
	case rules == fsm.DeliveryRules{}:
		d.limits = nil
	case l == nil || l.Interval != rules.Interval:
		d.limits = &deliveryLimits{DeliveryRules: rules, spacing: fairshare.Spacing(d.age())}
	default:
		l.DeliveryRules = rules
	}
	d.setFairKey(rules)
}

// allowed returns how many deliveries the limits allow from now until lead has passed, if nothing is
// settled meanwhile. The caller holds mu.
func (d *Dispatcher) allowed(lead time.Duration) int {
	n := d.allowedInTime(lead)
	if l := d.limits; l != nil && l.MaxUnacked > 0 {
		n = min(n, max(l.MaxUnacked-d.unacked.n, 0))
	}
	return n
}

// allowedInTime is like allowed, however many deliveries are settled. The caller holds mu.
func (d *Dispatcher) allowedInTime(lead time.Duration) int {
	switch l := d.limits; {
	case d.paused.Load():
		return 0
	case l == nil || l.Interval == 0:
		return math.MaxInt32
	default:
		return l.spacing.Allowed(time.Duration(l.Interval), d.age(), lead)
	}
}

// lead returns how long before a delivery its mark and its claim are requested. The caller holds mu.
func (d *Dispatcher) lead() time.Duration { return 3 * d.marks.horizon() }

// countDelivery makes a message unacknowledged, and charges it to the rate. The caller holds mu.
func (d *Dispatcher) countDelivery(m *fsm.Message) {
	d.unacked.add(m.Sequence)
	d.delivered++
	d.lastSize = len(m.Body)
	if l := d.limits; l != nil && l.Interval > 0 {
		l.spacing.Take(time.Duration(l.Interval), d.age())
	}
}

// untilAllowed returns when the delivery loop must run for the rate, or 0 if it need not. That is
// first when the next delivery can be marked, and then when it is due. The caller holds mu.
func (d *Dispatcher) untilAllowed() time.Duration {
	l := d.limits
	if l == nil || !l.withheld || l.Interval == 0 || l.Paused || l.MaxUnacked > 0 && d.unacked.n >= l.MaxUnacked {
		return 0
	}
	wait := time.Duration(l.spacing) - d.age()
	if wait > d.lead() {
		wait -= d.lead()
	}
	return max(wait, minRateWait)
}
