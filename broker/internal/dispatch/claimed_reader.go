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

// isClaimed reports whether a message is claimed now; it may have been read earlier.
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

// nextLimited takes the first deliverable message of a limited queue. With claimedOnly, each
// priority level ends at its first unclaimed message. The caller holds mu, and calls expireRead
// before releasing it.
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
		case claimedOnly && !m.Claimed: // its retry delay has just ended
			d.putBack(m.Sequence)
		default:
			return m, readOK
		}
	}
	return fsm.Message{}, readWait
}

// takeClaimed is take for a limited queue. The caller holds mu.
func (d *Dispatcher) takeClaimed() (fsm.Message, bool) {
	claims := d.claims
	m, status := d.nextLimited(true)
	if status == readUnclaimed && d.levels != nil {
		// An entry may have added a level during the read.
		m, status = d.nextLimited(true)
	}
	claims.blocked = status == readUnclaimed
	if status == readOK {
		claims.reserved--
		claims.trackSize(m.Sequence, len(m.Body))
	}
	return m, status == readOK
}

// claimForDelivery submits the commands that the next deliveries need. The caller holds mu.
func (d *Dispatcher) claimForDelivery() {
	claims := d.claims
	d.expireRead()
	d.balance()
	switch {
	case !claims.blocked:
	case claims.adding > 0:
		d.env.Claims.Flush()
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

// urgentIn returns how many messages of a level must be claimed before lower levels are served:
// requeued ones, and new ones if credit is renewed only in batches. The caller holds mu.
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
