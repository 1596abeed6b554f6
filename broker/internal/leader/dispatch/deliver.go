package dispatch

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// run is the delivery loop. It returns when it has been idle for a while, the dispatcher is closed
// or the leadership ends.
func (d *Dispatcher) run() {
	connio.GrowStack()
	for {
		retry, closed := leaseRetry, false
		switch {
		case d.stream != nil:
			retry, closed = 0, d.wakeReaders()
		case d.env.mayDeliver():
			retry, closed = d.deliverAll()
		}
		switch {
		case closed:
			return
		case retry == 0:
			if !d.loop.Wait(d.env.Ended) {
				return
			}
		case !d.loop.Sleep(retry, d.env.Ended) && d.env.hasEnded():
			return
		}
	}
}

// deliverAll delivers as many messages as possible, and returns retryDelay.
func (d *Dispatcher) deliverAll() (retry time.Duration, closed bool) {
	for {
		d.mu.Lock()
		if closed = d.closed; closed || d.consumers.n == 0 && (d.fair == nil || !d.unfinished) {
			d.running.Store(false)
			d.stalls.set(false, time.Since(d.env.Began))
			d.mu.Unlock()
			return 0, closed
		}
		if idle := d.consumers.n == 0; !d.deliverBatch() && !idle {
			d.env.watchers.notify(d.queue.Number)
			return d.retryDelay(), false
		}
	}
}

// recheckBytes is the body size above which a consumer is checked again just before a delivery.
const recheckBytes = 4 << 10

// deliverBatch delivers up to ReadAheadCount messages and reports whether there may be more. The
// caller holds mu, and deliverBatch releases it.
func (d *Dispatcher) deliverBatch() (more bool) {
	age := time.Since(d.env.Began) // read once for the whole batch
	d.overBudget, d.atEnd, d.marks.waiting, d.unfinished = false, false, false, false
	d.stalls.set(false, age)
	var autoAcked []uint64
	var ackFirst, asked bool // see Consumer.deliver; looked up for the first auto-ack delivery
	var m fsm.Message        // declared once, because it escapes to the heap
	outgoing := d.env.Outgoing
	// Release messages whose retry delay has ended even if no consumer is ready, or the retry timer
	// would keep firing.
	d.releaseDeferred()
	if d.claims != nil {
		d.claims.blocked = false
	}
	count := ReadAheadCount
	if d.fair != nil {
		if scanned := d.scanKeys(); d.unfinished { // the scan must outrun the deliveries
			count = min(count, 1+scanned/4)
		}
	}
	before, drained, withheld := d.delivered, false, false
	for range count {
		if withheld = d.limits != nil && d.allowed(0) == 0; withheld {
			more = false
			break
		}
		c := d.pick()
		if c == nil {
			d.stalls.set(d.consumers.n > 0 && !d.paused.Load(), age)
			more = false
			break
		}
		size, owner := d.nextSize(), c.Owner
		if !outgoing.ReserveAs(owner, d.queue.Number, size) {
			d.overBudget, more = true, false
			break
		}
		// Any number of queues may have filled the connection since the pick. From here on, the
		// reservations bound that.
		if size > recheckBytes && !c.ready() {
			outgoing.ReleaseAs(owner, size)
			more = true
			continue
		}
		turn := c
		if d.groups == nil {
			m, more = d.take()
		} else {
			m, c, more = d.takeGrouped(turn)
		}
		if drained = !more; drained {
			outgoing.ReleaseAs(owner, size)
			break
		}
		if c == turn {
			d.consumers.advance(c)
		}
		d.countDelivery(&m)
		if c.acksItself() && !asked {
			ackFirst, asked = d.env.Machine.DeduplicatesQueued(d.queue.Number), true
		}
		delivered := c.deliver(&m, age, ackFirst)
		outgoing.ReleaseAs(owner, size)
		if !delivered { // the consumer was cancelled or lost its credit, or the queue was paused
			if d.claims != nil {
				d.claims.reserved++
			}
			d.untrack(m.Sequence, fsm.Return)
			continue
		}
		d.meter.CountDelivery(c.AutoAck, m.Redelivered)
		if c.acksItself() && !ackFirst {
			autoAcked = append(autoAcked, m.Sequence)
		}
	}
	if d.limits != nil {
		d.limits.withheld = withheld
	}
	d.governor.Delivered(int(d.delivered-before), withheld || drained && !d.marks.waiting && !d.unfinished)
	d.renewMarks(int(d.delivered-before), drained && d.atEnd)
	if d.draining != nil {
		d.finishDrains(drained, withheld)
	}
	if d.claims != nil {
		d.claimForDelivery()
	}
	if len(autoAcked) > 0 { // submit with mu held, so that the position returned by Leave covers these acks
		d.Settle(d.env.System, fsm.Acknowledge, nil, autoAcked...)
		d.autoAcked = d.env.System.Position()
	}
	more = more || d.unfinished
	d.mu.Unlock()
	return more
}

// Flush delivers ready messages to the consumers that can take them, so that a request that
// inspects or removes ready messages does not overtake waiting consumers. It also waits until the
// claims of departed consumers are released. Its work is bounded; the delivery loop handles the
// rest.
func (d *Dispatcher) Flush(ctx context.Context) error {
	if d.stream != nil {
		return nil // no request can overtake a stream's consumers
	}
	for range maxFlushBatches {
		d.mu.Lock()
		if d.closed || !d.env.mayDeliver() {
			d.mu.Unlock()
			return nil
		}
		if d.consumers.n > 0 {
			if d.deliverBatch() {
				continue
			}
			d.mu.Lock()
		}
		claims := d.claims
		waiting := claims != nil && claims.removing > 0 ||
			(d.marks.waiting || claims != nil && claims.blocked) && d.pick() != nil
		d.mu.Unlock()
		if !waiting {
			return nil
		}
		// Wait until the command that holds up deliveries is applied: a new delivery mark, a claim,
		// or the release of a claim.
		if err := d.env.System.Barrier(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pick returns the next consumer that can take a message, or nil. The caller holds mu.
func (d *Dispatcher) pick() *Consumer {
	if d.frozen > 0 || d.stream != nil || d.allowed(0) == 0 {
		return nil
	}
	if d.single {
		return d.pickActive()
	}
	return d.consumers.pick()
}

// pickActive returns the active consumer if it can take a message. The caller holds mu.
func (d *Dispatcher) pickActive() *Consumer {
	next := d.nextActive()
	if next == nil || d.active == nil && d.requeuing.n > 0 {
		// Wait until the previous consumer's messages are requeued, because they must be delivered
		// first.
		return nil
	}
	if d.active = next; next != d.reported {
		d.reportActive()
	}
	if !next.ready() {
		return nil
	}
	return next
}

// nextActive returns the single active consumer that gets the next message. A consumer of a higher
// priority takes over once the active one has no unacknowledged deliveries; until then the result
// is nil. The caller holds mu.
func (d *Dispatcher) nextActive() *Consumer {
	switch first := d.consumers.first(); {
	case first == nil || d.active == nil:
		return first
	case first.Priority <= d.active.Priority:
		return d.active
	case d.active.idle():
		return first
	}
	return nil
}

// take takes the first ready message. ok is false if none can be delivered now. The caller holds
// mu.
func (d *Dispatcher) take() (m fsm.Message, ok bool) {
	if d.frozen > 0 || d.backingOff() {
		return m, false
	}
	if d.claims != nil {
		return d.takeClaimed()
	}
	if d.fair != nil {
		return d.takeFair()
	}
	d.releaseDeferred()
	for {
		m, status := d.front(false)
		if status != readOK || !d.skipIfUntimely(&m) {
			d.atEnd = status == readEmpty
			return m, status == readOK
		}
	}
}

// backingOff reports whether reading is suspended after a read error. The caller holds mu.
func (d *Dispatcher) backingOff() bool {
	if d.readErr != nil && time.Now().Before(d.retryAt) {
		return true
	}
	d.readErr = nil
	return false
}

func (d *Dispatcher) readFailed(err error) {
	d.readErr, d.retryAt = err, time.Now().Add(corruptionRetry)
	d.env.ReportCorruption()
	d.env.Logger.Error("failed to read queue; deliveries are suspended until the read succeeds or another node repairs it",
		"queue", d.queue.Name, "vhost", d.queue.Vhost, "error", err)
}

// retryDelay returns how soon the delivery loop must run again even without a wake-up, or 0 if it
// need not. A retry is needed after a read error, and while messages wait for the output budget,
// for their retry delay, for a rate or for the memory of an index.
func (d *Dispatcher) retryDelay() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.drainWaits:
		return leaseRetry
	case d.readErr != nil:
		return max(time.Until(d.retryAt), corruptionRetry/10)
	case d.overBudget:
		return connio.ReserveRetry
	}
	delay := sooner(d.untilDeferred(), sooner(d.untilAllowed(), d.untilNextKey()))
	if d.index.IsFull() {
		delay = sooner(delay, pruneInterval)
	}
	if d.corrupt.n > 0 {
		delay = sooner(delay, corruptionRetry)
	}
	return delay
}

// sooner returns the shorter of two delays, of which 0 means never.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
