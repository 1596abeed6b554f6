package dispatch

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
)

// Obstacles is a snapshot of what keeps a dispatcher from delivering. It does not tell whether any
// message is waiting.
type Obstacles struct {
	// Eligible lists the consumers that may receive the next message, whether or not they can take it.
	Eligible []*Consumer
	// Standby is the number of consumers that wait behind a single active consumer.
	Standby int
	// Handover is set while a consumer of a higher priority waits for the active one to settle its
	// deliveries. Eligible then lists the active one, which receives nothing.
	Handover bool

	HeldGroups   int         // groups whose next message waits for the recipient of earlier ones
	GroupHolders []*Consumer // those recipients, except gets; they may have been cancelled
	Aside        int         // messages that were read and wait for their group

	Deferred int   // requeued messages whose retry delay has not ended
	NextDue  int64 // when the first delay ends, in Unix ms on the log's clock

	NextAllowed    time.Duration // until the rate allows a delivery; 0 unless the rate withholds messages
	AtUnackedLimit bool

	SpacedKeys, BlockedKeys keyindex.Withheld // at delivery-rate-per-key, and at max-unacked-per-key
	Unlisted                uint64            // about how many messages wait because the index of keys or groups is full
	Intervals               int               // keys in that index whose interval is running, also without messages

	OverBudget bool // the next message waits for the output budget
	Unreadable bool // the last read of the queue failed
}

// Obstacles takes the snapshot. Its cost is proportional to the number of consumers and, after
// deferred messages were removed, once to the number of those.
func (d *Dispatcher) Obstacles() (o Obstacles) {
	d.mu.Lock()
	defer d.mu.Unlock()
	o.OverBudget, o.Unreadable = d.overBudget && d.consumers.n > 0, d.readErr != nil
	if d.stream != nil { // its readers do not report a successful read
		o.Unreadable = d.backingOff()
	}
	if !d.single {
		o.Eligible = d.consumers.all()
	} else if d.consumers.n > 0 {
		next := d.nextActive()
		if o.Handover = next == nil; o.Handover {
			next = d.active
		}
		o.Eligible, o.Standby = []*Consumer{next}, d.consumers.n-1
	}
	if gs := d.groups; gs != nil {
		o.Aside = gs.aside
		for h, waiting := range gs.waiting {
			o.HeldGroups += len(waiting.groups)
			if c, ok := h.(*Consumer); ok {
				o.GroupHolders = append(o.GroupHolders, c)
			}
		}
	}
	if l := d.limits; l != nil {
		o.AtUnackedLimit = l.MaxUnacked > 0 && d.unacked.n >= l.MaxUnacked
		if wait := time.Duration(l.spacing) - d.age(); l.Interval > 0 && !o.AtUnackedLimit && (wait > 0 || l.withheld && d.running.Load()) {
			o.NextAllowed = max(wait, minRateWait)
		}
	}
	if d.index.IsFull() {
		o.Unlisted = d.unlisted()
	}
	if d.fair != nil {
		o.SpacedKeys, o.BlockedKeys = d.fair.Withheld()
		o.Intervals = d.fair.Spaced()
	}
	if d.hasRemovedDeferred() {
		d.pruneDeferred()
	}
	if len(d.deferred) > 0 && d.deferred[0].at > d.env.Clock.Now() {
		o.Deferred, o.NextDue = len(d.deferred), d.deferred[0].at
	}
	return o
}

// hasRemovedDeferred reports whether a deferred message has left the queue. Of more than
// deferredSpare messages it checks that many, evenly spread and including the first that is due. The
// caller holds mu.
func (d *Dispatcher) hasRemovedDeferred() bool {
	step := (len(d.deferred) + deferredSpare - 1) / deferredSpare
	for i := 0; i < len(d.deferred); i += step {
		if d.isGone(d.deferred[i].sequence) {
			return true
		}
	}
	return false
}

// Block is the reason why a consumer cannot take a message.
type Block uint8

// The values of a Block.
const (
	NotBlocked   Block = iota
	PrefetchFull       // the consumer's own prefetch count is reached
	WindowFull         // the limit of its Window is reached
	NotWritable        // its sink refused the last delivery, and has not recovered
	NoLinkCredit       // its delivery limit is reached
)

// Block returns why the consumer cannot take a message. The caller holds the window's lock.
func (c *Consumer) Block() Block {
	switch {
	case c.cancelled:
	case !c.Link.allows():
		return NoLinkCredit
	case !c.AutoAck && c.Prefetch > 0 && c.unacked >= c.Prefetch:
		return PrefetchFull
	case !c.hasCredit():
		return WindowFull
	case c.parked.Load():
		return NotWritable
	}
	return NotBlocked
}
