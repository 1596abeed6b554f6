package dispatch

import "sync/atomic"

// creditPool is the total prefetch credit of the consumers of a queue with a length limit. Each
// Window updates it as its credit changes, so reading it costs the same for any number of
// consumers.
type creditPool struct {
	bounded   atomic.Int64 // deliveries that prefetch counts still allow
	unbounded atomic.Int64 // consumers that no prefetch count restricts
}

// creditShare is the credit that the consumers of one Window contribute to a queue's creditPool.
// Guarded by the window's lock.
type creditShare struct {
	pool      *creditPool
	consumers int
	prefetch  int64 // unused credit of the consumers that have a prefetch count or link credit
	unlimited int64 // consumers that acknowledge and have no prefetch count
	autoAck   int64 // consumers that do not acknowledge
	unacked   int   // unacknowledged deliveries of the consumers

	bounded, unbounded int64 // the amounts currently added to the pool's fields of the same names
}

// count adds (sign 1) or subtracts (sign -1) a consumer's credit.
func (s *creditShare) count(c *Consumer, sign int64) {
	s.consumers += int(sign)
	s.unacked += int(sign) * int(c.unacked)
	switch {
	case c.Link != nil:
		s.prefetch += sign * c.Link.left()
	case c.AutoAck:
		s.autoAck += sign
	case c.Prefetch == 0:
		s.unlimited += sign
	default:
		s.prefetch += sign * (int64(c.Prefetch) - int64(c.unacked))
	}
}

// update applies the window's limit (0 for none), brings the pool up to date, and reports whether
// the pool changed.
func (s *creditShare) update(limit uint32, used int) bool {
	var bounded, unbounded int64
	prefetch := max(s.prefetch, 0) // a consumer may hold more than a lowered limit
	switch free := int64(limit) - int64(used); {
	case limit == 0:
		bounded, unbounded = prefetch, s.unlimited+s.autoAck
	case free <= 0: // the shared prefetch limit is reached, which stops auto-ack consumers too
	case s.unlimited > 0:
		bounded, unbounded = free, s.autoAck
	default:
		bounded, unbounded = min(free, prefetch), s.autoAck
	}
	if bounded == s.bounded && unbounded == s.unbounded {
		return false
	}
	s.pool.bounded.Add(bounded - s.bounded)
	s.pool.unbounded.Add(unbounded - s.unbounded)
	s.bounded, s.unbounded = bounded, unbounded
	return true
}

// joinPool counts the consumer's credit in its queue's pool.
func (c *Consumer) joinPool(pool *creditPool) {
	w := c.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.share = w.shares[c.Dispatcher]; c.share == nil {
		if w.shares == nil {
			w.shares = map[*Dispatcher]*creditShare{}
		}
		c.share = &creditShare{pool: pool}
		w.shares[c.Dispatcher] = c.share
	}
	c.share.count(c, 1)
	c.share.update(w.limit, w.usedFor(c.share))
	if len(w.shares) == maxCoupledQueues+1 {
		w.updateShares()
	}
}

// leavePool undoes joinPool, if that was called.
func (c *Consumer) leavePool() {
	w := c.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.share == nil {
		return
	}
	c.share.count(c, -1)
	c.share.update(w.limit, w.usedFor(c.share))
	if c.share.consumers == 0 {
		delete(w.shares, c.Dispatcher)
		delete(w.creditChanged, c.Dispatcher)
	}
	c.share = nil
	if len(w.shares) == maxCoupledQueues {
		w.updateShares()
	}
}

// addCredit updates the queues' credit totals after the consumer used (-1) or regained (1) the
// credit for one delivery. The caller holds the window's lock.
func (c *Consumer) addCredit(n int64) {
	w := c.window
	if s := c.share; s != nil {
		s.unacked -= int(n)
		if c.Prefetch > 0 {
			s.prefetch += n
		}
		if w.updateShare(c.Dispatcher, s) && w.limit > 0 {
			c.Dispatcher.Wake()
		}
	}
	if w.limit > 0 && len(w.shares) <= maxCoupledQueues {
		w.updateShares()
	}
}

// maxCoupledQueues is the largest number of length-limited queues that track a window's shared
// prefetch limit exactly. Exact tracking costs each queue a command per delivery. With more queues,
// each counts only its own deliveries, and may exceed its length limit by the prefetch limit.
const maxCoupledQueues = 4

// usedFor returns how many deliveries count against the window's prefetch limit when computing one
// queue's credit; see maxCoupledQueues. The caller holds mu.
func (w *Window) usedFor(s *creditShare) int {
	if len(w.shares) > maxCoupledQueues {
		return s.unacked
	}
	return w.used
}

// updateShares updates the credit totals of all length-limited queues that the window's consumers
// consume from. The caller holds mu.
func (w *Window) updateShares() {
	for d, s := range w.shares {
		if w.updateShare(d, s) {
			d.Wake()
		}
	}
}

func (w *Window) updateShare(d *Dispatcher, s *creditShare) (changed bool) {
	if changed = s.update(w.limit, w.usedFor(s)); changed {
		if w.creditChanged == nil {
			w.creditChanged = map[*Dispatcher]struct{}{}
		}
		w.creditChanged[d] = struct{}{}
	}
	return changed
}
