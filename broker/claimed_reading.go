package broker

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// firstUnread returns a sequence below which no message is waiting for delivery. The caller holds
// mu.
func (v *view) firstUnread() uint64 {
	v.releaseDeferred()
	if v.levels == nil {
		return v.reader.first()
	}
	machine := v.leadership.broker.machine
	first := machine.LastSequence(v.queue.Number) + 1
	v.levels.levels = machine.Levels(v.queue.Number, v.levels.levels[:0])
	for _, l := range v.levels.levels {
		first = min(first, v.readerOf(l.Code).first())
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
func (v *view) isClaimed(m *fsm.Message) bool {
	return m.Claimed || len(v.leadership.broker.machine.Claimed(v.queue.Number, []uint64{m.Sequence})) > 0
}

// needsClaim reports whether a message must be claimed before reading can move past it. The caller
// holds mu.
func (v *view) needsClaim(m *fsm.Message) bool {
	switch {
	case v.claims.releasing.has(m.Sequence):
		return true
	case v.isClaimed(m), v.isExpired(m, false), m.NotBefore > 0 && m.NotBefore > v.leadership.broker.clock.Now():
		return false
	}
	return !v.isGone(m.Sequence)
}

// nextLimited takes the first deliverable message of a limited queue. With claimedOnly, each
// priority level ends at its first unclaimed message. The caller holds mu, and calls expireRead
// before releasing it.
func (v *view) nextLimited(claimedOnly bool) (fsm.Message, readStatus) {
	k := v.claims
	k.urgent = 0
	v.releaseDeferred()
	for len(k.expired)+k.expiring < expireStep {
		m, status := v.front(claimedOnly)
		if status != readOK {
			return m, status
		}
		switch m.Claimed = v.isClaimed(&m); {
		case !m.Claimed && v.isGone(m.Sequence):
			v.dropAllReadAhead() // other messages in the read-ahead may be gone too
		case v.isExpired(&m, false):
			k.expired = append(k.expired, m.Sequence)
		case v.deferIfEarly(&m):
		case claimedOnly && !m.Claimed: // its retry delay has just ended
			v.putBack(m.Sequence)
		default:
			return m, readOK
		}
	}
	return fsm.Message{}, readWait
}

// takeClaimed is take for a limited queue. The caller holds mu.
func (v *view) takeClaimed() (fsm.Message, bool) {
	k := v.claims
	m, status := v.nextLimited(true)
	if status == readUnclaimed && v.levels != nil { // an entry may have added a level during the read
		m, status = v.nextLimited(true)
	}
	k.blocked = status == readUnclaimed
	if status == readOK {
		k.reserved--
		k.trackSize(m.Sequence, len(m.Body))
	}
	return m, status == readOK
}

// claimForDelivery submits the commands that the next deliveries need. The caller holds mu.
func (v *view) claimForDelivery() {
	k := v.claims
	v.expireRead()
	v.balance()
	switch {
	case !k.blocked:
	case k.adding > 0:
		v.leadership.claims.Flush()
	case k.removing == 0 && v.requeuing.n == 0 && k.reserved > 0:
		// The next message became ready without taking a claim: it was requeued, or the queue's
		// limit was removed.
		n := k.reserved
		if k.urgent > 0 {
			n = min(n, k.urgent)
		} else if requeued := v.requeuedCount(); requeued > 0 {
			n = min(n, requeued)
		}
		v.replaceClaims(n, n)
	}
}

// urgentIn returns how many messages of a level must be claimed before lower levels are served:
// requeued ones, and new ones if credit is renewed only in batches. The caller holds mu.
func (v *view) urgentIn(r *reader) int {
	if len(r.requeued) == 0 && v.claims.credit.unbounded.Load() > 0 {
		return len(r.ahead)
	}
	return len(r.requeued)
}

// requeuedCount returns the number of messages that were put back and not read again. The caller
// holds mu.
func (v *view) requeuedCount() (n int) {
	if v.levels == nil {
		return len(v.requeued)
	}
	for _, l := range v.levels.levels {
		n += len(v.readerOf(l.Code).requeued)
	}
	return n
}

// takeUnlimitedForGet takes the first ready message for a get. retry reports that there may be one
// once the commands in flight are applied. The caller holds mu, which may be released meanwhile.
func (v *view) takeForGet(ctx context.Context, ch *Channel) (m fsm.Message, ok, retry bool, err error) {
	k := v.claims
	if k == nil {
		m, ok = v.takeUnlimitedForGet(ch)
		return m, ok, false, nil
	}
	for !ok {
		if v.frozen > 0 || k.releasing.n > 0 {
			return m, false, true, nil
		}
		if v.backingOff() {
			return m, false, false, nil
		}
		var status readStatus
		m, status = v.nextLimited(false)
		v.expireRead()
		if status != readOK {
			return m, false, k.expiring > 0, nil
		}
		if ok = m.Claimed; ok { // no consumer has taken it, so the get uses its claim
			k.reserved--
		} else if ok, err = v.claimForGet(ctx, m.Sequence); err != nil {
			return m, false, false, err
		}
	}
	k.trackSize(m.Sequence, len(m.Body))
	v.wake() // the delivery loop replaces the claim
	return m, true, false, nil
}

// claimForGet claims a message that was taken from the reader, and puts it back if that fails. The
// caller holds mu, which is released meanwhile.
func (v *view) claimForGet(ctx context.Context, sequence uint64) (ok bool, err error) {
	k := v.claims
	var applied, claimed, abandoned bool // guarded by mu
	done := make(chan struct{})
	k.forGets.add(sequence)
	c := &fsm.Claim{Queue: v.queue.Number, Runs: []fsm.Run{{From: sequence, To: sequence}}}
	v.submitClaims(v.claimCommand(c, func(n int) {
		applied, claimed = true, n == 1
		if abandoned || !claimed {
			k.reserved += n
			k.forGets.remove(sequence)
			v.putBack(sequence)
		}
		close(done)
	}))
	v.mu.Unlock()
	select {
	case <-done:
	case <-v.leadership.context.Done():
		err = errNotLeader()
	case <-ctx.Done():
		err = ctx.Err()
	}
	v.mu.Lock()
	if abandoned = !applied; abandoned {
		return false, err
	}
	if claimed {
		k.forGets.remove(sequence)
	}
	return claimed, nil
}
