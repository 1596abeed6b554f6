package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Dispatcher delivers the messages of one queue. It tracks the queue's consumers, its
// unacknowledged messages and its read position in the replicated state. It lasts for one
// leadership. Safe for concurrent use.
type view struct {
	leadership *leadership
	queue      fsm.QueueInfo // as of creation; only the immutable fields may be used
	single     bool          // x-single-active-consumer is set
	quorum     bool          // x-queue-type is quorum
	signal     chan struct{} // capacity 1; wakes the delivery loop

	mu        combiningLock
	closed    bool
	running   bool // the delivery loop is running
	consumers roundRobin
	active    *consumer // the single active consumer; nil until the next delivery
	joining   int       // consumers that are waiting in Join
	present   bool
	exclusive *consumer
	deleting  chan struct{} // closed when a pending conditional delete ends; nil if none
	frozen    int           // commands in flight that suspend deliveries and reads (rule 3)
	thaws     int           // number of freezes that have ended

	reader
	levels        *levelReaders // nil unless the queue has priorities
	deferred      deferredHeap  // requeued messages that are not due yet
	deferredLimit int           // length of deferred at which it is pruned
	unacked       runSet        // delivered messages whose settlement is not applied yet
	requeuing     runSet        // the part of unacked whose requeue is in flight
	autoAcked     uint64        // the system queue's position after the last auto-ack
	groups        *groups       // nil unless the queue has message groups
	age           time.Duration // the leadership's age, read once per batch of deliveries

	zeroTTLMark uint64 // messages with a TTL of zero up to this sequence are expired
	ttlVersion  uint64 // Machine.LifetimesVersion of the read-ahead
	skipped     skippedExpired

	claims *claimState // nil unless the queue has a length limit

	mark          uint64 // delivery mark: highest deliverable sequence (rule 11)
	pendingMark   uint64 // the last mark submitted
	delivered     uint64 // number of messages delivered
	lastDelivered uint64 // delivered as of the last ReleaseIfIdle
	lastSize      int    // body size of the last message delivered
	overBudget    bool   // the next message is waiting for the output budget

	readErr error     // the last read error; nil if the queue is readable
	delay   time.Time // when to read again after readErr
}

func newView(l *leadership, q fsm.QueueInfo) *view {
	v := &view{leadership: l, queue: q, single: q.SingleActiveConsumer(), quorum: q.Quorum(), signal: make(chan struct{}, 1), reader: reader{cursor: q.FirstLive}, mark: q.Mark, pendingMark: q.Mark, zeroTTLMark: q.Next - 1}
	if q.Limited {
		v.claims = newClaimState()
	}
	if q.Prioritized() {
		v.levels = &levelReaders{}
	}
	v.groups = newGroups(v)
	return v
}

// Wake makes the delivery loop check for deliverable messages. It does not block.
func (v *view) wake() {
	select {
	case v.signal <- struct{}{}:
	default:
	}
}

// run is the delivery loop. It returns when the queue has no consumers or the leadership ends.
func (v *view) run() {
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for {
		if v.leadership.broker.node.LeaseValid() {
			if !v.deliverAll() {
				return
			}
			if delay := v.retryDelay(); delay > 0 {
				retry.Reset(delay)
			}
		} else {
			retry.Reset(leaseRetry)
		}
		select {
		case <-v.signal:
		case <-retry.C:
		case <-v.leadership.context.Done():
			return
		}
	}
}

// deliverAll delivers as many messages as possible. It returns false if the delivery loop must end
// because no consumers are left.
func (v *view) deliverAll() bool {
	for {
		v.mu.Lock()
		if v.closed || v.consumers.n == 0 {
			v.running = false
			v.mu.Unlock()
			return false
		}
		if !v.deliverBatch() {
			return true
		}
	}
}

// deliverBatch delivers up to ReadAheadCount messages and reports whether there may be more. The
// caller holds mu, and deliverBatch releases it.
func (v *view) deliverBatch() (more bool) {
	v.age, v.overBudget = v.leadership.age(), false
	var removed []uint64
	var m fsm.Message // declared once, because it escapes to the heap
	outgoing := v.leadership.broker.outgoing
	v.releaseDeferred() // Do this even if no consumer is ready, or the retry timer would keep firing.
	if v.claims != nil {
		v.claims.blocked = false
	}
	for range readAheadCount {
		c := v.pick()
		if c == nil {
			more = false
			break
		}
		size := v.nextSize()
		if !outgoing.Reserve(size) {
			v.overBudget, more = true, false
			break
		}
		turn := c
		if v.groups == nil {
			m, more = v.take()
		} else {
			m, c, more = v.takeGrouped(turn)
		}
		if !more {
			outgoing.Release(size)
			break
		}
		v.lastSize = len(m.Body)
		if c == turn {
			v.consumers.advance(c)
		}
		v.unacked.add(m.Sequence)
		v.delivered++
		delivered := c.channel.deliver(c, v, &m)
		outgoing.Release(size)
		if !delivered { // the consumer was cancelled or lost its credit after pick
			if v.claims != nil {
				v.claims.reserved++
			}
			v.untrack(m.Sequence, fsm.Return)
			continue
		}
		if c.autoAck {
			removed = append(removed, m.Sequence)
		}
	}
	if v.claims != nil {
		v.claimForDelivery()
	}
	if len(removed) > 0 { // submitted under mu, so that Leave returns a position that covers them
		v.Settle(v.leadership.system, fsm.Acknowledge, nil, removed...)
		v.autoAcked = v.leadership.system.Position()
	}
	v.mu.Unlock()
	return more
}

// Flush delivers ready messages to the consumers that can take them, so that a request that
// inspects or removes ready messages does not overtake waiting consumers. It also waits until the
// claims of departed consumers are released. Its work is bounded; the delivery loop handles the
// rest.
func (v *view) handOut(ctx context.Context) error {
	for range maxFlushBatches {
		v.mu.Lock()
		if v.closed || !v.leadership.broker.node.LeaseValid() {
			v.mu.Unlock()
			return nil
		}
		if v.consumers.n > 0 {
			if v.deliverBatch() {
				continue
			}
			v.mu.Lock()
		}
		k := v.claims
		waiting := k != nil && k.removing > 0 || (v.hasReadAhead() && v.pendingMark > v.mark || k != nil && k.blocked) && v.pick() != nil
		v.mu.Unlock()
		if !waiting {
			return nil
		}
		// Wait for the delivery mark, claim or release that is in flight.
		if err := v.leadership.system.Barrier(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pick returns the next consumer that can take a message, or nil. The caller holds mu.
func (v *view) pick() *consumer {
	if v.frozen > 0 {
		return nil
	}
	if v.single {
		return v.pickActive()
	}
	return v.consumers.pick()
}

// pickActive returns the active consumer if it can take a message. The caller holds mu.
func (v *view) pickActive() *consumer {
	next := v.nextActive()
	if next == nil || v.active == nil && v.requeuing.n > 0 { // the previous consumer's messages come first
		return nil
	}
	if v.active = next; !next.ready() {
		return nil
	}
	return next
}

// nextActive returns the consumer that gets the next message. A consumer of a higher priority
// replaces the active one once that has no unacknowledged deliveries; until then the result is nil.
// The caller holds mu.
func (v *view) nextActive() *consumer {
	switch first := v.consumers.first(); {
	case first == nil || v.active == nil:
		return first
	case first.priority <= v.active.priority:
		return v.active
	case v.active.idle():
		return first
	}
	return nil
}

// take takes the first ready message. ok is false if none can be delivered now. The caller holds
// mu.
func (v *view) take() (m fsm.Message, ok bool) {
	if v.frozen > 0 || v.backingOff() {
		return m, false
	}
	if v.claims != nil {
		return v.takeClaimed()
	}
	v.releaseDeferred()
	for {
		m, status := v.front(false)
		if status != readOK || !v.skipIfUntimely(&m) {
			return m, status == readOK
		}
	}
}

// backingOff reports whether reading is suspended after a read error. The caller holds mu.
func (v *view) backingOff() bool {
	if v.readErr != nil && time.Now().Before(v.delay) {
		return true
	}
	v.readErr = nil
	return false
}

func (v *view) readFailed(err error) {
	v.readErr, v.delay = err, time.Now().Add(corruptionRetry)
	v.leadership.broker.repairer.ReportCorruption()
	v.leadership.broker.log.Error("failed to read queue; deliveries are suspended until the read succeeds or another node repairs it", "queue", v.queue.Name, "vhost", v.queue.Vhost, "error", err)
}

// retryDelay returns when the delivery loop must run again even without a wake-up, or 0 if it need
// not. That is the case after a read error, and while messages wait for the output budget, their
// due time or their group.
func (v *view) retryDelay() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.readErr != nil:
		return max(time.Until(v.delay), corruptionRetry/10)
	case v.overBudget:
		return connio.ReserveRetry
	case v.groups != nil && v.groups.aside >= maxAside:
		return asideInterval
	}
	return v.untilDeferred()
}

// extendMark submits a higher delivery mark if sequence is close to the current one. The caller
// holds mu.
func (v *view) extendMark(sequence uint64) {
	if sequence+markStep/2 <= v.mark || v.pendingMark > v.mark {
		return
	}
	v.pendingMark = sequence + markStep
	upto := v.pendingMark
	c := fsm.Mark{Queue: v.queue.Number, Upto: upto}
	done := CompleterFunc(func(r fsm.Result) {
		v.mu.Do(func() {
			if r.Code == fsm.OK {
				v.mark = upto
			}
			v.wake()
		})
	})
	_ = v.leadership.system.Submit(context.Background(), false, proposer.NewSubmission(c, done))
}

// SettleAndNotify is like Settle, but uses a command of its own and calls done with the result.
func (v *view) settle(l *proposer.Queue, kind fsm.SettleKind, sequences []uint64, consumers []*consumer, done func(fsm.Result)) {
	v.returning(kind, sequences, 1)
	c := &fsm.Settle{Queue: v.queue.Number, Kind: kind, Runs: toRuns(sequences)}
	applied := CompleterFunc(func(r fsm.Result) {
		v.finishSettle(r, kind, sequences, consumers)
		if done != nil {
			done(r)
		}
	})
	if err := l.Submit(context.Background(), false, proposer.NewSubmission(c, applied)); err != nil && done != nil {
		e := AsError(err)
		done(fsm.Result{Code: e.Code, Message: e.Message})
	}
}

// finishSettle handles the result of a settle command. If it failed, only the credit is released.
func (v *view) finishSettle(r fsm.Result, kind fsm.SettleKind, sequences []uint64, consumers []*consumer) {
	if r.Code == fsm.OK {
		v.settled(kind, sequences, consumers)
	} else {
		releaseCredit(consumers)
	}
}

// Settled records that a settlement was applied, and then returns one credit to each element of
// consumers. This order ensures that a requeued message is delivered before later ones. It does not
// block.
func (v *view) settled(kind fsm.SettleKind, sequences []uint64, consumers []*consumer) {
	v.mu.Do(func() {
		for _, q := range sequences {
			v.untrack(q, kind)
		}
		releaseCredit(consumers)
		if kind == fsm.Return {
			v.balance()
		}
		if kind == fsm.Return || v.groups != nil {
			v.wake()
		}
	})
}

// untrack removes a message from the unacknowledged set, and puts it back if it was requeued. The
// caller holds mu.
func (v *view) untrack(sequence uint64, kind fsm.SettleKind) {
	v.unacked.remove(sequence)
	if v.claims != nil {
		v.claims.untrackSize(sequence)
	}
	if kind == fsm.Return {
		v.requeuing.remove(sequence)
	}
	if v.groups != nil {
		v.groups.settled(sequence, kind)
	} else if kind == fsm.Return {
		v.putBack(sequence)
	}
}

// Freeze suspends deliveries until Thaw. Call it before submitting a command that removes ready
// messages or may cause their removal. It waits for a disk read in progress, which would otherwise
// delay all confirms when the command is cut.
func (v *view) freeze() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.frozen++
	v.dropAllReadAhead()
}

// UnackedRuns returns the unacknowledged messages that are not being requeued. Call it on a frozen
// dispatcher when the command is cut.
func (v *view) inHand() []fsm.Run {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.unacked.runs(&v.requeuing)
}

// Thaw undoes one Freeze. It does not block.
func (v *view) thaw() {
	v.mu.Do(func() {
		v.frozen--
		v.thaws++
		v.wake()
	})
}

// Thaws returns the number of freezes that have ended.
func (v *view) thawed() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.thaws
}

// Counts returns the numbers of unacknowledged messages and of consumers.
func (v *view) counts() (held uint64, consumers int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return uint64(v.unacked.n), v.consumers.n
}

// Close stops the dispatcher. If deleted is set, the queue was deleted and the consumers' sinks are
// told. It does not block.
func (v *view) close(gone bool) {
	v.mu.Do(func() {
		if v.closed {
			return
		}
		v.closed = true
		consumers := v.consumers.all()
		v.consumers, v.active = roundRobin{}, nil
		v.leadership.broker.stats.consumers.Add(-int64(len(consumers)))
		v.wake()
		if gone {
			for _, c := range consumers {
				c.leavePool()
				c.channel.cancelled(c)
			}
		}
	})
}
