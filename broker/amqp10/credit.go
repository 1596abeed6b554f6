package amqp10

import "github.com/warrenmq/warren/protocol/amqp10"

// credit converts between a link's credit, whose counter wraps around, and its consumer's delivery
// limit, which does not.
type credit struct {
	sent, limit uint64
	base        uint32 // the delivery count minus sent; a drain advances it
}

// count returns the standard's delivery-count.
func (c *credit) count() uint32 { return c.base + uint32(c.sent) }

// left returns the standard's link-credit. Deliveries that were in flight may exceed a lowered limit.
func (c *credit) left() uint32 { return uint32(max(c.limit, c.sent) - c.sent) }

// grant applies a flow of a client that had counted up to seen.
func (c *credit) grant(seen, granted uint32) {
	c.limit = c.sent + uint64(remaining(c.count(), seen, granted))
}

// exhaust ends a drain.
func (c *credit) exhaust() { c.base, c.limit = c.base+c.left(), c.sent }

// remaining returns what is left of a window or credit that a peer granted when it had seen a counter
// at an earlier value.
func remaining(now, seen, granted uint32) uint32 { return granted - min(now-seen, granted) }

func (l *outbound) flow(f amqp10.Flow) {
	s, n := l.session, l.session.conn
	if f.Drain {
		n.broker.Flush() // a drain covers the client's earlier publishes
	}
	n.mu.Lock()
	if !f.LinkCredit.Set {
		f.DeliveryCount, f.LinkCredit = l.wanted.DeliveryCount, l.wanted.LinkCredit
	}
	f.Echo = f.Echo || l.wanted.Echo
	l.wanted = f
	inline := !l.applying && !f.Drain && !f.Echo
	if !l.applying && !inline {
		l.applying = true
		n.Go(l.applyFlows)
	}
	n.mu.Unlock()
	if inline {
		l.applyFlow()
		n.unsentLimits = s.Channel
	}
}

// applyFlow sets the consumer's limit from the client's latest flow, and returns that flow. If there
// is none, it returns a flow without a handle.
func (l *outbound) applyFlow() (f amqp10.Flow) {
	n := l.session.conn
	n.mu.Lock()
	f, l.wanted = l.wanted, f
	if !f.Handle.Set || l.state != attached {
		l.applying = false
		n.mu.Unlock()
		return amqp10.Flow{}
	}
	if f.LinkCredit.Set {
		l.credit.grant(f.DeliveryCount.Or(firstSerial), f.LinkCredit.N)
	}
	l.draining, l.activity.mayInterrupt = f.Drain, !f.Drain && !f.Echo
	l.sendDueFlow()
	l.sendResponses()
	limit := l.credit.limit
	n.mu.Unlock()
	l.session.SetLimit(l.tag, limit)
	return f
}

// applyFlows applies flows one at a time, because a drain changes the meaning of the next one. It answers
// a drain or an echo once the leader has applied the limit, so no delivery beyond it can follow.
func (l *outbound) applyFlows() {
	s := l.session
	for f := l.applyFlow(); f.Handle.Set; f = l.applyFlow() {
		if !f.Drain && !f.Echo {
			s.SendLimits()
			continue
		}
		if s.AwaitLimit(s.Context(), l.tag, f.Drain) != nil { // the session is ending
			return
		}
		s.conn.mu.Lock()
		if f.Drain {
			l.credit.exhaust()
		}
		l.flowDue, l.activity.mayInterrupt = true, true
		l.sendDueFlow()
		s.conn.mu.Unlock()
	}
}

// sendDueFlow sends the link's state once the client has the messages that it counts. The caller holds
// the connection's mu.
func (l *outbound) sendDueFlow() {
	due := l.flowDue || l.activity.due && l.activity.mayInterrupt
	if !due || l.unsent > 0 || l.state != attached {
		return
	}
	l.flowDue = false
	f := amqp10.Flow{Handle: amqp10.Some(l.handle), DeliveryCount: amqp10.Some(l.credit.count()),
		LinkCredit: amqp10.Some(l.credit.left()), Drain: l.draining}
	if l.activity.due {
		l.sendActivity(f)
	} else {
		l.session.sendFlow(f)
	}
}
