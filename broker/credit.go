package broker

import "sync/atomic"

// creditPool is the total credit of a limited queue's consumers. Windows update it as their credit
// changes, so reading it costs the same for any number of consumers.
type creditPool struct {
	bounded   atomic.Int64 // deliveries that prefetch counts still allow
	unbounded atomic.Int64 // consumers that no prefetch count restricts
}

// creditShare is one window's part of a creditPool. Guarded by the window's lock.
type creditShare struct {
	pool      *creditPool
	consumers int
	prefetch  int64 // unused credit of the consumers that have a prefetch count
	unlimited int64 // consumers that acknowledge and have no prefetch count
	autoAck   int64 // consumers that do not acknowledge
	unacked   int   // unacknowledged deliveries of the consumers

	bounded, unbounded int64 // what the pool currently includes for this share
}

// count adds (sign 1) or subtracts (sign -1) a consumer's credit.
func (s *creditShare) count(c *consumer, sign int64) {
	s.consumers += int(sign)
	s.unacked += int(sign) * int(c.unacked)
	switch {
	case c.autoAck:
		s.autoAck += sign
	case c.prefetch == 0:
		s.unlimited += sign
	default:
		s.prefetch += sign * (int64(c.prefetch) - int64(c.unacked))
	}
}

// update applies the window's limit (0 for none), brings the pool up to date, and reports whether
// the pool changed.
func (s *creditShare) update(limit uint32, used int) bool {
	var bounded, unbounded int64
	switch free := int64(limit) - int64(used); {
	case limit == 0:
		bounded, unbounded = s.prefetch, s.unlimited+s.autoAck
	case free <= 0: // this stops auto-ack consumers too
	case s.unlimited > 0:
		bounded, unbounded = free, s.autoAck
	default:
		bounded, unbounded = min(free, s.prefetch), s.autoAck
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
func (c *consumer) joinPool(pool *creditPool) {
	ch := c.channel
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if c.share = ch.shares[c.dispatcher]; c.share == nil {
		if ch.shares == nil {
			ch.shares = map[*view]*creditShare{}
		}
		c.share = &creditShare{pool: pool}
		ch.shares[c.dispatcher] = c.share
	}
	c.share.count(c, 1)
	c.share.update(ch.limit, ch.usedFor(c.share))
	if len(ch.shares) == maxCoupledQueues+1 {
		ch.updateShares()
	}
}

// leavePool undoes joinPool, if that was called.
func (c *consumer) leavePool() {
	ch := c.channel
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if c.share == nil {
		return
	}
	c.share.count(c, -1)
	c.share.update(ch.limit, ch.usedFor(c.share))
	if c.share.consumers == 0 {
		delete(ch.shares, c.dispatcher)
		delete(ch.creditChanged, c.dispatcher)
	}
	c.share = nil
	if len(ch.shares) == maxCoupledQueues {
		ch.updateShares()
	}
}

// addCredit updates the pools after the consumer used (-1) or regained (1) the credit for one
// delivery. The caller holds the window's lock.
func (c *consumer) addCredit(n int64) {
	ch := c.channel
	if s := c.share; s != nil {
		s.unacked -= int(n)
		if c.prefetch > 0 {
			s.prefetch += n
		}
		if ch.updateShare(c.dispatcher, s) && ch.limit > 0 {
			c.dispatcher.wake()
		}
	}
	if ch.limit > 0 && len(ch.shares) <= maxCoupledQueues {
		ch.updateShares()
	}
}

// maxCoupledQueues is the number of limited queues up to which a window's limit is shared exactly.
// That costs each of them a command per delivery, so with more, each queue counts only its own
// deliveries and may exceed its length limit by the window's limit.
const maxCoupledQueues = 4

// usedFor returns how much of the window's limit a share regards as used. The caller holds mu.
func (ch *Channel) usedFor(s *creditShare) int {
	if len(ch.shares) > maxCoupledQueues {
		return s.unacked
	}
	return ch.used
}

// updateShares updates the pools of all limited queues that the window's consumers consume from.
// The caller holds mu.
func (ch *Channel) updateShares() {
	for v, s := range ch.shares {
		if ch.updateShare(v, s) {
			v.wake()
		}
	}
}

func (ch *Channel) updateShare(v *view, s *creditShare) (changed bool) {
	if changed = s.update(ch.limit, ch.usedFor(s)); changed {
		if ch.creditChanged == nil {
			ch.creditChanged = map[*view]struct{}{}
		}
		ch.creditChanged[v] = struct{}{}
	}
	return changed
}

// UnlockAndClaim releases the lock and adjusts the claims of the limited queues whose credit
// changed, so that the client's next publish finds the new credit in the log. The caller holds no
// dispatcher's lock.
func (ch *Channel) unlockAndClaim() {
	if len(ch.creditChanged) == 0 {
		ch.mu.Unlock()
		return
	}
	views := make([]*view, 0, 4)
	for v := range ch.creditChanged {
		views = append(views, v)
	}
	clear(ch.creditChanged)
	ch.mu.Unlock()
	for _, v := range views {
		v.mu.Lock()
		v.balance()
		v.mu.Unlock()
	}
}
