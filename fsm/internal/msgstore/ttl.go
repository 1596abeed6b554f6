package msgstore

import "iter"

// queueTTL is a queue's message TTL. It may change at any time and applies to existing messages, so
// each message stores only its arrival time and its own expiry. The zero value means no TTL.
type queueTTL struct {
	limited   bool
	ms        int64
	notBefore int64 // see PostponeTTL
}

func newQueueTTL(ttl int64) queueTTL { return queueTTL{limited: ttl >= 0, ms: max(ttl, 0)} }

// SetTTL sets the queue's message TTL in ms, or removes it if ttl is negative. It applies to the
// existing messages too, except after KeepLongerTTL. SetTTL reports whether the TTL changed.
func (q *Queue) SetTTL(ttl int64) (changed bool) {
	previous := q.ttl
	q.ttl = newQueueTTL(ttl)
	q.ttl.notBefore = previous.notBefore
	return q.ttl != previous
}

// PostponeTTL keeps a stream's TTL from ending any message before a time.
func (q *Queue) PostponeTTL(until int64) { q.ttl.notBefore = until }

// ExemptFromTTL keeps the queue's TTL from applying to one run of messages, in place of any earlier run.
func (q *Queue) ExemptFromTTL(r Run) { q.exempt = r }

func (q *Queue) isExempt(sequence uint64) bool {
	return sequence <= q.exempt.To && sequence >= q.exempt.From
}

// ttlRuns yields the runs of messages that have the same queue TTL, and so expire in order.
func (q *Queue) ttlRuns(yield func(Run) bool) {
	if !q.ttl.limited {
		return
	}
	from := uint64(1)
	for _, e := range q.earlier {
		if e.TTL >= 0 && !yield(Run{From: from, To: e.Upto}) {
			return
		}
		from = e.Upto + 1
	}
	yield(Run{From: from, To: q.last})
}

// underTTL yields the sequence and the expiry under the queue's TTL of each live message in one of
// the ttlRuns, unless the message is exempt or in the segment that a stream keeps.
func (q *Queue) underTTL(r Run) iter.Seq2[uint64, int64] {
	return func(yield func(uint64, int64) bool) {
		left := q.retentionBytes(q.stored, q.count)
		for sequence, ok := q.Next(r.From); ok && sequence <= r.To; sequence, ok = q.Next(sequence + 1) {
			if q.segment > 0 { // a stream has one run
				left -= q.retentionBytesOf(sequence)
			}
			if left < q.segment {
				return
			}
			if q.isExempt(sequence) {
				sequence = q.exempt.To
			} else if where, i, _ := q.at(sequence); !yield(sequence, q.expiryByQueueTTL(q.chunks[where], i)) {
				return
			}
		}
	}
}

// noteArrival records that the next message arrives at time now, and returns the arrival time to
// store with the message, negated if the queue's TTL is 0. In a queue without a TTL, other than a
// stream, it returns 0 and records only an approximate time in q.arrivals, which costs no memory per
// message.
func (q *Queue) noteArrival(now int64) (arrived int64) {
	switch {
	case q.stream:
		return now
	case !q.ttl.limited:
		q.recordArrival(now)
		return 0
	case q.ttl.ms == 0:
		return -now
	}
	return now
}

// sooner returns the earlier of two expiry times. It compares absolute values, and 0 means never;
// see Message.Expires.
func sooner(a, b int64) int64 {
	if a == 0 || b != 0 && max(b, -b) < max(a, -a) {
		return b
	}
	return a
}

// expiryByQueueTTL returns when the message at position i of c expires under the queue's TTL, which
// must be set. The result is 0 if the message arrived without a TTL, and keeps that.
func (q *Queue) expiryByQueueTTL(c *chunk, i int) int64 {
	arrived, ttl := c.arrivedAt(i), q.ttl.ms
	for _, e := range q.earlier {
		if c.first()+uint64(i) <= e.Upto {
			ttl = longerTTL(ttl, e.TTL)
			break
		}
	}
	switch {
	case ttl < 0:
		return 0
	case arrived == 0:
		arrived = q.arrivals.timeOf(c.first() + uint64(i))
	case arrived < 0 && ttl == 0:
		return arrived
	}
	return max(max(arrived, -arrived)+ttl, q.ttl.notBefore)
}

// expiry returns when the message at position i of c expires (see Message.Expires), considering
// both its own TTL and the queue's. Messages that await dead-lettering do not expire.
func (q *Queue) expiry(c *chunk, i int) int64 {
	switch own := c.expiresAt(i); {
	case c.dying.has(i):
		return 0
	case q.ttl.limited && !q.isExempt(c.first()+uint64(i)):
		return sooner(own, q.expiryByQueueTTL(c, i))
	default:
		return own
	}
}

// ExpiryOf returns when a message expires (see Message.Expires). live is false if the message has
// been removed or awaits dead-lettering.
func (q *Queue) ExpiryOf(sequence uint64) (at int64, live bool) {
	where, position, ok := q.at(sequence)
	if !ok {
		return 0, false
	}
	return q.expiry(q.chunks[where], position), true
}

// IsExpired reports whether a message has expired at time now. live is false if the message has
// been removed or awaits dead-lettering.
func (q *Queue) IsExpired(sequence uint64, now int64) (expired, live bool) {
	where, position, ok := q.at(sequence)
	return ok && q.isExpired(q.chunks[where], position, now), ok
}

// isExpired reports whether the message at position i of c has expired at time now.
func (q *Queue) isExpired(c *chunk, i int, now int64) bool {
	at := q.expiry(c, i)
	return at != 0 && max(at, -at) <= now
}

// MayExpire reports whether the queue may contain messages that expire.
func (q *Queue) MayExpire() bool { return len(q.expiring) > 0 || q.ttl.limited && q.count > 0 }

// NextExpiry returns a time before which no live message expires, or 0 if none expires. Under the
// queue's TTL, messages expire in arrival order. If a message's arrival time is only approximate,
// its expiry may be reported up to arrivalStep late.
func (q *Queue) NextExpiry() (at int64) {
	if len(q.expiring) > 0 {
		at = q.expiring[0].at
	}
	for r := range q.ttlRuns {
		for _, first := range q.underTTL(r) {
			at = sooner(at, first)
			break
		}
	}
	return max(at, -at)
}

// expiredByQueueTTL returns up to limit of the first live messages that have expired at now under
// the queue's TTL.
func (q *Queue) expiredByQueueTTL(now int64, limit int) (sequences []uint64) {
	for r := range q.ttlRuns {
		for sequence, at := range q.underTTL(r) {
			if max(at, -at) > now || len(sequences) >= limit {
				break
			}
			sequences = append(sequences, sequence)
		}
	}
	return sequences
}
