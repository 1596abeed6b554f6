package dispatch

import "github.com/warrenmq/warren/fsm"

// firstUnread returns a sequence below which no message is waiting for delivery. The caller holds
// mu.
func (d *Dispatcher) firstUnread() uint64 {
	d.releaseDeferred()
	if d.levels == nil {
		return d.reader.first()
	}
	machine := d.env.Machine
	first := machine.LastSequence(d.queue.Number) + 1
	d.levels.levels = machine.Levels(d.queue.Number, d.levels.levels[:0])
	for _, l := range d.levels.levels {
		first = min(first, d.readerOf(l.Code).first())
	}
	return first
}

// first returns the sequence at which the reader continues.
func (r *reader) first() uint64 {
	first := r.cursor
	if len(r.ahead) > 0 {
		first = r.ahead[0].Sequence
	}
	if len(r.requeued) > 0 {
		first = min(first, r.requeued[0])
	}
	return first
}

// isClaimed reports whether a message is claimed (reserved for delivery) now. It also checks the
// replicated state, because m may have been read before the claim was applied.
func (d *Dispatcher) isClaimed(m *fsm.Message) bool {
	return m.Claimed || len(d.env.Machine.Claimed(d.queue.Number, []uint64{m.Sequence})) > 0
}

// needsClaim reports whether a message must be claimed before reading can move past it. The caller
// holds mu.
func (d *Dispatcher) needsClaim(m *fsm.Message) bool {
	switch {
	case d.claims.releasing.has(m.Sequence):
		return true
	case d.isClaimed(m), d.isExpired(m, false), m.NotBefore > 0 && m.NotBefore > d.env.Clock.Now():
		return false
	}
	return !d.isGone(m.Sequence)
}

// nextLimited takes the first deliverable message of a queue with a length limit. With claimedOnly,
// reading stops in each priority level at the first message that is not claimed. The caller holds
// mu, and must call expireRead before releasing it.
func (d *Dispatcher) nextLimited(claimedOnly bool) (fsm.Message, readStatus) {
	claims := d.claims
	claims.urgent = 0
	d.releaseDeferred()
	for len(claims.expired)+claims.expiring < ExpireStep {
		m, status := d.front(claimedOnly)
		if status != readOK {
			return m, status
		}
		switch m.Claimed = d.isClaimed(&m); {
		case !m.Claimed && d.isGone(m.Sequence):
			d.dropAllReadAhead() // other messages in the read-ahead may be gone too
		case d.isExpired(&m, false):
			claims.expired = append(claims.expired, m.Sequence)
		case d.deferIfEarly(&m):
		case claimedOnly && !m.Claimed: // the message's retry delay has just ended, so it has no claim yet
			d.putBack(m.Sequence)
		default:
			return m, readOK
		}
	}
	return fsm.Message{}, readWait
}

// takeClaimed takes the next claimed message of a queue with a length limit, and reports whether
// there was one. The caller holds mu.
func (d *Dispatcher) takeClaimed() (fsm.Message, bool) {
	claims := d.claims
	m, status := d.nextLimited(true)
	if status == readUnclaimed && d.levels != nil {
		// Read again, because a log entry may have added a priority level during the first read.
		m, status = d.nextLimited(true)
	}
	claims.blocked, d.atEnd = status == readUnclaimed, status == readEmpty
	if status == readOK {
		claims.reserved--
		claims.trackSize(m.Sequence, len(m.Body))
	}
	return m, status == readOK
}

// claimForDelivery submits the commands that claim messages for the next deliveries. The caller
// holds mu.
func (d *Dispatcher) claimForDelivery() {
	claims := d.claims
	d.expireRead()
	d.balance()
	switch {
	case !claims.blocked:
	case claims.adding > 0:
		d.flushClaims()
	case claims.removing == 0 && d.requeuing.n == 0 && claims.reserved > 0:
		// The next message became ready without taking a claim: it was requeued, or the queue's
		// limit was removed.
		n := claims.reserved
		if claims.urgent > 0 {
			n = min(n, claims.urgent)
		} else if requeued := d.requeuedCount(); requeued > 0 {
			n = min(n, requeued)
		}
		d.replaceClaims(n, n)
	}
}

// urgentIn returns how many messages of a priority level must be claimed before lower priorities
// may be delivered. These are its requeued messages or, if there are none and some consumer has no
// prefetch count, the messages that were read ahead. The caller holds mu.
func (d *Dispatcher) urgentIn(r *reader) int {
	if len(r.requeued) == 0 && d.claims.credit.unbounded.Load() > 0 {
		return len(r.ahead)
	}
	return len(r.requeued)
}

// requeuedCount returns the number of messages that were put back and not read again. The caller
// holds mu.
func (d *Dispatcher) requeuedCount() (n int) {
	if d.levels == nil {
		return len(d.requeued)
	}
	for _, l := range d.levels.levels {
		n += len(d.readerOf(l.Code).requeued)
	}
	return n
}
