package dispatch

import (
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// Holding is a live message that an earlier leader delivered and a client still holds.
type Holding struct {
	Sequence uint64
	Consumer *Consumer // nil for a get; may be a cancelled consumer
	Window   *Window
}

// Adopt takes over consumers and unacknowledged deliveries from an earlier leadership, and starts
// deliveries. Call it at most once, on a new dispatcher, before clients or expiry use the queue.
// Between Hold and Release, it may be called any number of times, and starts nothing. It submits
// commands to Env.System and Env.Claims, and does not wait for them.
//
// consumers is in joining order. The caller has added each to its Window and called UseCredit for
// each of its deliveries. A consumer that was already removed from its window receives nothing, and
// the caller must call Leave for it. Without consumers and deliveries, Adopt only releases the
// earlier leader's claims.
func (d *Dispatcher) Adopt(consumers []*Consumer, held []Holding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		for _, c := range consumers {
			c.Sink.QueueDeleted()
		}
		return
	}
	holding := map[*Consumer]bool{}
	for i, h := range held {
		d.unacked.add(h.Sequence)
		d.lastAdopted = max(d.lastAdopted, h.Sequence)
		if d.single && (i == 0 || h.Consumer != held[i-1].Consumer) {
			holding[h.Consumer] = true
		}
	}
	if d.groups != nil {
		d.groups.adopted = append(d.groups.adopted, held...)
	}
	for _, c := range consumers {
		d.consumers.add(c)
		if c.isRemoved() {
			if holding[c] && d.active == nil { // its successor must wait for its requeues
				d.active = c
			}
			continue
		}
		d.countCredit(c)
		if c.Exclusive {
			d.exclusive = c
		}
		if holding[c] {
			d.active = c
		}
	}
	if len(consumers) > 0 {
		d.env.Consumers.Add(int64(len(consumers)))
		d.announce(false)
	}
	if !d.IsHeld() {
		d.finishAdoption(consumers)
	}
}

// finishAdoption starts the deliveries to consumers, which is in joining order. The caller holds mu.
func (d *Dispatcher) finishAdoption(consumers []*Consumer) {
	if d.groups != nil {
		d.groups.sortAdopted()
	}
	if d.fair != nil {
		d.fair.unacked = d.unacked.runs(&runSet{})
	}
	if d.claims != nil {
		d.adoptClaims()
	} else {
		d.dropClaims()
	}
	if len(consumers) > 0 {
		d.startDeliveries(busyFirst(consumers)...)
	}
}

// Suspend keeps the queue's consumers from receiving messages until Resume. Unlike Freeze, it covers
// streams, allows gets, and does not wait for a delivery in progress. It takes no lock.
func (d *Dispatcher) Suspend() { d.suspended.Add(1) }

// Resume undoes one Suspend.
func (d *Dispatcher) Resume() {
	if d.suspended.Add(-1) > 0 {
		return
	}
	for _, c := range d.Consumers() {
		c.window.mu.Lock()
		c.unpark()
		c.window.mu.Unlock()
	}
}

// busyFirst moves the consumers that have deliveries to the front. One of them stays the active
// consumer of its cursor, even if an older one was absent under the previous leader.
func busyFirst(consumers []*Consumer) []*Consumer {
	var busy, idle []*Consumer
	for _, c := range consumers {
		if c.Reader == nil || c.idle() {
			idle = append(idle, c)
		} else {
			busy = append(busy, c)
		}
	}
	return append(busy, idle...)
}

// Rejoin adds a consumer of an earlier leadership, which has no deliveries, as the newest consumer.
// Unlike Join it does not wait. It fails with ErrExclusive, or with ErrClosed if the queue is
// deleted or its deletion is in progress.
func (d *Dispatcher) Rejoin(c *Consumer) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.deleting != nil {
		return ErrClosed
	}
	if err := d.admit(c); err != nil {
		return err
	}
	d.announce(false)
	d.enlist(c)
	d.env.Consumers.Add(1)
	d.startDeliveries(c)
	return nil
}

// adoptClaims takes over the earlier leader's claims. None is pending, because a new leadership
// cancels those. Held messages keep or get a claim. The other claims count as reserved, so that
// balance releases only those that the adopted consumers have no credit for. Releasing all of them
// would let the length limit drop messages that a consumer is about to receive. The caller holds
// mu.
func (d *Dispatcher) adoptClaims() {
	machine, number := d.env.Machine, d.queue.Number
	var claimed, unclaimed runSet
	for _, r := range machine.ClaimedRuns(number) {
		for s := r.From; s <= r.To; s++ {
			claimed.add(s)
			if !d.unacked.has(s) {
				d.claims.reserved++
			}
		}
	}
	for _, r := range d.unacked.runs(&d.requeuing) {
		for s := r.From; s <= r.To; s++ {
			d.claims.untrackSize(s) // startClaiming may have run during a hold
			d.claims.trackSize(s, machine.NextSize(number, d.levelOf(s), s))
			if !claimed.has(s) {
				unclaimed.add(s)
			}
		}
	}
	for batch := range slices.Chunk(unclaimed.runs(&runSet{}), releaseStep) {
		d.submitClaims(d.claimCommand(&fsm.Claim{Queue: number, Runs: batch}, func(int) {}))
	}
	d.balance()
}

// dropClaims releases the claims of a queue whose length limit was removed. The caller holds mu.
func (d *Dispatcher) dropClaims() {
	for batch := range slices.Chunk(d.env.Machine.ClaimedRuns(d.queue.Number), releaseStep) {
		d.env.Claims.Post(&fsm.Settle{Queue: d.queue.Number, Kind: fsm.Unclaim, Runs: batch})
	}
}
