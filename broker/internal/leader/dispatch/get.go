package dispatch

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// GetResult is the outcome of Dispatcher.Get.
type GetResult struct {
	Found    bool
	Sequence uint64 // the message's sequence number, if one was found
	ReadErr  error  // why the queue cannot be read; see RetryRead
}

// BeginGet must precede Get. It serves the waiting consumers first, and expires the messages with a
// TTL of zero that none of them takes.
func (d *Dispatcher) BeginGet(ctx context.Context) error {
	if err := d.Flush(ctx); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.expireZeroTTL()
	return nil
}

// Get takes the first ready message without using credit, and marks it unacknowledged. The caller
// must settle it eventually. Until then, other messages of its group go only to gets with the same
// Window w. Get waits while the function full returns true or the output budget is exhausted.
//
// The function deliver is called with the message, the queue's state and its number of
// unacknowledged messages. The dispatcher's lock is held, and the window's is not.
func (d *Dispatcher) Get(ctx context.Context, w *Window, full func() bool,
	deliver func(m *fsm.Message, q fsm.QueueInfo, unacked uint64)) (GetResult, error) {
	for {
		reserved, err := d.lockWithBudget(ctx, full)
		if err != nil {
			return GetResult{}, err
		}
		d.marks.waiting = false
		m, ok, retry, err := d.takeForGet(ctx, w)
		if ok {
			d.countDelivery(&m)
			d.marks.countRecent(1)
			d.renewMarks(1, false)
			if d.limits != nil { // the consumers' claims and timers depend on the limits
				d.Wake()
			}
			q, unacked := d.lengths()
			deliver(&m, q, unacked)
			d.mu.Unlock()
			d.env.Outgoing.Release(reserved)
			return GetResult{Found: true, Sequence: m.Sequence}, nil
		}
		d.env.Outgoing.Release(reserved)
		retry = retry || d.marks.waiting || d.frozen > 0 || d.early.full
		readErr, unfinished := d.readErr, d.unfinished && d.allowed(0) > 0
		d.mu.Unlock()
		if d.env.superseded() { // the queue may not be empty
			return GetResult{}, proposer.NotLeaderError()
		}
		if unfinished && !retry && readErr == nil && err == nil {
			if err = ctx.Err(); err == nil {
				continue
			}
		}
		if err != nil || readErr != nil || !retry {
			return GetResult{ReadErr: readErr}, err
		}
		// Wait until the command that holds up the get is applied, such as a new delivery mark or a
		// purge.
		d.mu.Do(func() { d.marks.gets++ })
		err = d.env.System.Barrier(ctx)
		d.mu.Do(func() { d.marks.gets-- })
		if err != nil {
			return GetResult{}, err
		}
	}
}

// maxRecounted is the number of unacknowledged messages up to which a get looks each of them up.
const maxRecounted = 1024

// lengths returns the queue's state, which is zero if it was deleted, and how many of its messages
// are unacknowledged. The dispatcher learns of a settlement only after the state has applied it, so
// its own count may briefly be too high. That is corrected up to maxRecounted. The caller holds mu.
func (d *Dispatcher) lengths() (q fsm.QueueInfo, unacked uint64) {
	if d.unacked.n > maxRecounted {
		q, _ = d.env.Machine.QueueByNumber(d.queue.Number)
		return q, uint64(d.unacked.n)
	}
	q, unacked, _ = d.env.Machine.QueueWithHeld(d.queue.Number, d.unacked.runs(&runSet{}))
	return q, unacked
}

// RetryRead ends the backoff after a read error, because the queue may have been repaired.
func (d *Dispatcher) RetryRead() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retryAt = time.Time{}
}

// lockWithBudget acquires mu once the client's output buffer is not full and the next message fits
// in the output budget. It returns the reserved bytes, which the caller must release.
func (d *Dispatcher) lockWithBudget(ctx context.Context, full func() bool) (reserved int, err error) {
	for {
		d.mu.Lock()
		if d.unfinished = false; d.fair != nil { // the scan decides which message is next
			d.scanKeys()
			d.continueScan()
		}
		if size := d.nextSize(); !full() && d.env.Outgoing.ReserveFor(d.queue.Number, size) {
			return size, nil
		}
		d.mu.Unlock()
		select {
		case <-time.After(connio.ReserveRetry):
		case <-d.env.Ended:
			return 0, proposer.NotLeaderError()
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// takeForGet takes the first ready message for a get. retry reports that there may be one
// once the commands in flight are applied. The caller holds mu, which may be released meanwhile.
func (d *Dispatcher) takeForGet(ctx context.Context, w *Window) (m fsm.Message, ok, retry bool, err error) {
	claims := d.claims
	if d.closed || d.allowed(0) == 0 {
		return m, false, false, nil
	}
	if claims == nil {
		m, ok = d.takeUnlimitedForGet(w)
		return m, ok, false, nil
	}
	for !ok {
		if d.frozen > 0 || claims.releasing.n > 0 {
			return m, false, true, nil
		}
		if d.backingOff() {
			return m, false, false, nil
		}
		var status readStatus
		m, status = d.nextLimited(false)
		d.expireRead()
		if status != readOK {
			return m, false, claims.expiring > 0, nil
		}
		if !d.isMarked(&m) {
			d.markNow(m.Sequence)
		}
		if ok = m.Claimed; ok { // the message was claimed for a consumer, and the get takes over that claim
			claims.reserved--
		} else if ok, err = d.claimForGet(ctx, m.Sequence); err != nil {
			return m, false, false, err
		}
		if d.claims != claims { // stopClaiming has run meanwhile
			return m, false, true, nil
		}
	}
	if !d.isMarked(&m) || d.allowed(0) == 0 {
		claims.reserved++
		d.putBack(m.Sequence)
		d.balance()
		return m, false, true, nil
	}
	claims.trackSize(m.Sequence, len(m.Body))
	d.Wake() // make the delivery loop replace any claim that the get took over
	return m, true, false, nil
}

// claimForGet claims a message that was taken from the reader, and puts it back if that fails. The
// caller holds mu, which is released meanwhile.
func (d *Dispatcher) claimForGet(ctx context.Context, sequence uint64) (ok bool, err error) {
	claims := d.claims
	var applied, claimed, abandoned bool // guarded by mu
	done := make(chan struct{})
	claims.forGets.add(sequence)
	c := &fsm.Claim{Queue: d.queue.Number, Runs: []fsm.Run{{From: sequence, To: sequence}}}
	d.submitClaims(d.claimCommand(c, func(n int) {
		applied, claimed = true, n == 1
		if abandoned || !claimed {
			claims.reserved += n
			claims.forGets.remove(sequence)
			d.putBack(sequence)
		}
		close(done)
	}))
	d.mu.Unlock()
	select {
	case <-done:
	case <-d.env.Ended:
		err = proposer.NotLeaderError()
	case <-ctx.Done():
		err = ctx.Err()
	}
	d.mu.Lock()
	if abandoned = !applied; abandoned {
		return false, err
	}
	if claimed {
		claims.forGets.remove(sequence)
	}
	return claimed, nil
}

// takeUnlimitedForGet is takeForGet for a queue without a length limit. The caller holds mu.
func (d *Dispatcher) takeUnlimitedForGet(w *Window) (m fsm.Message, ok bool) {
	gs := d.groups
	if gs == nil {
		return d.take()
	}
	g, m := gs.next(func(h holder) bool { return h == holder(w) })
	if g != nil {
		gs.assign(g, w, m.Sequence)
	}
	return m, g != nil
}
