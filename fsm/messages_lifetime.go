package fsm

// queueTTL is a queue's message TTL. It may change at any time and applies to existing messages, so
// each message stores only its arrival time and its own expiry. The zero value means no TTL.
type queueTTL struct {
	limited bool
	ms      int64
}

func newQueueTTL(ttl int64) queueTTL { return queueTTL{limited: ttl >= 0, ms: max(ttl, 0)} }

// noteArrival records that the next message arrives at batch clock now, and returns the value to
// store in chunk.arrived. A queue without a TTL uses Arrivals instead, which has no per-message
// cost, and gets 0.
func (m *Queue) noteArrival(now int64) (arrived int64) {
	switch {
	case !m.ttl.limited:
		m.recordArrival(now)
		return 0
	case m.ttl.ms == 0:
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
func (m *Queue) expiryByQueueTTL(c *chunk, i int) int64 {
	arrived := c.arrivedAt(i)
	switch {
	case arrived == 0:
		arrived = m.arrivals.timeOf(c.first() + uint64(i))
	case arrived < 0 && m.ttl.ms == 0:
		return arrived
	}
	return max(arrived, -arrived) + m.ttl.ms
}

// expiry returns the Message.Expires value of position i of c, considering both its own TTL and the
// queue's. Dying messages do not expire.
func (m *Queue) expiry(c *chunk, i int) int64 {
	switch own := c.expiresAt(i); {
	case c.dying.has(i):
		return 0
	case m.ttl.limited:
		return sooner(own, m.expiryByQueueTTL(c, i))
	default:
		return own
	}
}

// isExpired reports whether position i of c has expired at batch clock now.
func (m *Queue) isExpired(c *chunk, i int, now int64) bool {
	at := m.expiry(c, i)
	return at != 0 && max(at, -at) <= now
}

// MayExpire reports whether the queue may contain messages that expire.
func (m *Queue) MayExpire() bool { return len(m.expiring) > 0 || m.ttl.limited && m.count > 0 }

// NextExpiry returns a time before which no live message expires, or 0 if none expires. Under the
// queue's TTL, messages expire in arrival order. A message with an approximate arrival time may be
// found up to one step late.
func (m *Queue) NextExpiry() (at int64) {
	if len(m.expiring) > 0 {
		at = m.expiring[0].at
	}
	if m.ttl.limited {
		if first, ok := m.First(); ok {
			where, position, _ := m.at(first)
			at = sooner(at, m.expiryByQueueTTL(m.chunks[where], position))
		}
	}
	return max(at, -at)
}

// expiredByQueueTTL returns up to limit of the first live messages that have expired at now under
// the queue's TTL.
func (m *Queue) expiredByQueueTTL(now int64, limit int) (sequences []uint64) {
	for _, c := range m.chunks {
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			if at := m.expiryByQueueTTL(c, i); max(at, -at) > now || len(sequences) >= limit {
				return sequences
			}
			sequences = append(sequences, c.first()+uint64(i))
		}
	}
	return sequences
}
