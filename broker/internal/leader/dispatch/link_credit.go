package dispatch

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// LinkCredit limits the total number of deliveries to a consumer. Unlike a prefetch count, it is
// not refilled by settlements. The zero value allows none. Guarded by the window's lock.
type LinkCredit struct {
	limit, delivered uint64
	// usable is the limit in effect. It does not rise while the consumer has requeues in flight,
	// so that new credit goes to those messages before later ones.
	usable    uint64
	requeuing int
	drain     atomic.Pointer[pendingDrain] // may be read without the lock
}

// pendingDrain holds the arguments of Consumer.Drain.
type pendingDrain struct {
	context context.Context
	done    func()
	began   time.Time
	end     uint64 // a stream's next sequence when its reader first saw the drain
}

// ResumeLinkCredit returns the credit of a consumer of an earlier leadership.
func ResumeLinkCredit(limit, delivered uint64) *LinkCredit {
	return &LinkCredit{limit: limit, usable: limit, delivered: delivered}
}

// allows reports whether another delivery is possible now. l may be nil.
func (l *LinkCredit) allows() bool { return l == nil || l.delivered < l.usable }

// left returns the unused credit, up to maxClaims.
func (l *LinkCredit) left() int64 { return int64(min(l.limit-min(l.delivered, l.limit), maxClaims)) }

// updateLink changes the consumer's link credit, and with it the credit that its queue claims
// messages for. The caller holds the window's lock.
func (c *Consumer) updateLink(limit, delivered uint64) {
	l := c.Link
	before := l.left()
	if l.limit, l.delivered = limit, delivered; l.requeuing == 0 || limit < l.usable {
		l.usable = limit
	}
	if s := c.share; s != nil {
		s.prefetch += l.left() - before
		c.window.updateShare(c.Dispatcher, s)
	}
}

// SetLimit sets the total number of deliveries for a consumer with link credit. When it returns,
// the sink has received all deliveries under earlier limits. The caller holds no lock.
func (c *Consumer) SetLimit(limit uint64) {
	d, w, l := c.Dispatcher, c.window, c.Link
	w.mu.Lock()
	if l.left() == 0 && limit > l.delivered && d.stream == nil { // it was not waiting until now
		w.mu.Unlock()
		d.mu.Do(d.expireZeroTTL)
		w.mu.Lock()
	}
	blocked := !l.allows()
	c.updateLink(limit, l.delivered)
	if blocked && l.allows() || c.share != nil {
		c.unpark()
	}
	w.UnlockAndClaim()
}

// countRequeues adjusts the requeues in flight of each element of consumers that has link credit.
// The caller holds no window's lock.
func countRequeues(consumers []*Consumer, by int) {
	for _, c := range consumers {
		if l := c.Link; l != nil {
			c.window.mu.Lock()
			l.requeuing += by
			if l.requeuing == 0 {
				l.usable = l.limit
				c.unpark()
			}
			c.window.mu.Unlock()
		}
	}
}

// finishRequeues undoes countRequeues, after the messages have been put back. It does not block.
func (d *Dispatcher) finishRequeues(consumers []*Consumer) {
	if slices.ContainsFunc(consumers, func(c *Consumer) bool { return c.Link != nil }) {
		d.mu.Do(func() { countRequeues(consumers, -1) })
	}
}

// Drain lets a consumer with link credit receive the messages that are ready for it, then lowers
// its limit to its deliveries and calls done with the window's lock held. It does not wait for
// that. Neither happens once ctx has ended or the consumer is removed. The caller must end ctx
// before the next SetLimit or Drain.
func (c *Consumer) Drain(ctx context.Context, done func()) {
	d := c.Dispatcher
	standby := d.stream != nil && !d.IsActive(c) // its reader is not running
	d.mu.Lock()
	defer d.mu.Unlock()
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	if c.cancelled || ctx.Err() != nil {
		return
	}
	c.Link.drain.Store(&pendingDrain{context: ctx, done: done, began: time.Now()})
	if c.finishDrain(standby) {
		return
	}
	if d.stream == nil {
		if d.draining == nil {
			d.draining = map[*Consumer]struct{}{}
		}
		d.draining[c] = struct{}{}
	}
	c.unpark()
}

// finishDrain completes the consumer's drain if its credit is used up, or if empty says that no
// message is ready for it. It reports whether the drain is over. The caller holds the window's
// lock, which may be released meanwhile, and the dispatcher's unless the queue is a stream.
func (c *Consumer) finishDrain(empty bool) bool {
	l := c.Link
	switch p := l.drain.Load(); {
	case p == nil || c.cancelled || p.context.Err() != nil:
	case l.left() == 0 || empty && l.requeuing == 0:
		c.updateLink(l.delivered, l.delivered)
		if c.share != nil { // before the client can publish again
			c.window.mu.Unlock()
			c.Dispatcher.balance()
			c.window.mu.Lock()
		}
		p.done()
	default:
		return false
	}
	l.drain.Store(nil)
	return true
}

// finishDrains completes the drains that have nothing to wait for after a batch. starved says that
// the batch ended because a ready consumer got no message, and withheld that it ended at a limit or a
// pause. The caller holds mu.
func (d *Dispatcher) finishDrains(starved, withheld bool) {
	d.drainWaits = false
	gs := d.groups
	empty := starved && d.readErr == nil && !d.marks.waiting && (d.atEnd || gs != nil && d.index.IsFull() && !d.unfinished) &&
		!d.env.superseded()
	for c := range d.draining {
		if p := c.Link.drain.Load(); p != nil && !d.env.ledSince(p.began) {
			d.drainWaits = true // another leader may have confirmed messages
			continue
		}
		standby := d.single && d.nextActive() != c
		c.window.mu.Lock()
		if c.finishDrain(standby || withheld || empty && (gs == nil || gs.waiting[c] == nil)) {
			delete(d.draining, c)
		}
		c.window.mu.Unlock()
	}
	if len(d.draining) == 0 {
		d.draining = nil
	}
}

// finishDrain completes the drain of a consumer with link credit, if it has nothing to wait for.
// Only the reader's goroutine calls it. It returns false if it must be called again after leaseRetry.
func (r *StreamReader) finishDrain() bool {
	c, d := r.consumer, r.dispatcher
	p := c.Link.drain.Load()
	if p == nil || !d.env.ledSince(p.began) {
		return p == nil
	}
	if p.end == 0 {
		p.end, _ = d.env.Machine.StreamEnd(d.queue.Number)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	if c.Link.drain.Load() == p {
		c.finishDrain(r.next >= p.end && len(r.requeued) == 0)
	}
	return true
}
