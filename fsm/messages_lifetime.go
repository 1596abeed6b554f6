package fsm

// queueTTL is a queue's message TTL. It may change at any time and applies to existing messages, so
// each message stores only its arrival time and its own expiry. The zero value means no TTL.
type lifetime struct {
	limited bool
	ms      int64
}

func lifetimeOf(ttl int64) lifetime { return lifetime{limited: ttl >= 0, ms: max(ttl, 0)} }

// noteArrival records that the next message arrives at batch clock now, and returns the value to
// store in chunk.arrived. A queue without a TTL uses Arrivals instead, which has no per-message
// cost, and gets 0.
func (m *messages) cameNow(now int64) (came int64) {
	switch {
	case !m.lifetime.limited:
		m.arrives(now)
		return 0
	case m.lifetime.ms == 0:
		return -now
	}
	return now
}

// sooner returns the earlier of two Message.Expires values.
func sooner(a, b int64) int64 {
	if a == 0 || b != 0 && max(b, -b) < max(a, -a) {
		return b
	}
	return a
}

// expiryByQueueTTL returns when position i of c expires under the queue's TTL, which must be set.
func (m *messages) byRule(c *chunk, i int) int64 {
	came := c.cameAt(i)
	switch {
	case came == 0:
		came = m.arrivals.of(c.first() + uint64(i))
	case came < 0 && m.lifetime.ms == 0:
		return came
	}
	return max(came, -came) + m.lifetime.ms
}

// expiry returns the Message.Expires value of position i of c, considering both its own TTL and the
// queue's. Dying messages do not expire.
func (m *messages) expiry(c *chunk, i int) int64 {
	switch own := c.expiresAt(i); {
	case c.dying.has(i):
		return 0
	case m.lifetime.limited:
		return sooner(own, m.byRule(c, i))
	default:
		return own
	}
}

// isExpired reports whether position i of c has expired at batch clock now.
func (m *messages) isOver(c *chunk, i int, now int64) bool {
	at := m.expiry(c, i)
	return at != 0 && max(at, -at) <= now
}

// MayExpire reports whether the queue may contain messages that expire.
func (m *messages) mayExpire() bool { return len(m.expiring) > 0 || m.lifetime.limited && m.count > 0 }

// NextExpiry returns a time before which no live message expires, or 0 if none expires. Under the
// queue's TTL, messages expire in arrival order. A message with an approximate arrival time may be
// found up to one step late.
func (m *messages) firstDue() (at int64) {
	if len(m.expiring) > 0 {
		at = m.expiring[0].at
	}
	if m.lifetime.limited {
		if first, ok := m.first(); ok {
			where, position, _ := m.at(first)
			at = sooner(at, m.byRule(m.chunks[where], position))
		}
	}
	return max(at, -at)
}

// expiredByQueueTTL returns up to limit of the first live messages that have expired at now under
// the queue's TTL.
func (m *messages) expiredByRule(now int64, limit int) (sequences []uint64) {
	for _, c := range m.chunks {
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			if at := m.byRule(c, i); max(at, -at) > now || len(sequences) >= limit {
				return sequences
			}
			sequences = append(sequences, c.first()+uint64(i))
		}
	}
	return sequences
}
