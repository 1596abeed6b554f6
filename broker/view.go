package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// view is one queue as the leader serves it: who consumes, what they hold, and where in the truth reading goes on.
// It is rebuilt from nothing in each term. Its lock may be held while a channel's is taken, never the other way round.
type view struct {
	leadership *leadership
	queue      fsm.QueueInfo // as it was when the view was made: only what never changes may be used
	single     bool          // only the active consumer receives (x-single-active-consumer)
	quorum     bool          // declared as x-queue-type quorum
	signal     chan struct{} // capacity 1: something may be deliverable

	mu        viewLock
	closed    bool
	running   bool // dispatch's goroutine lives
	turns     turns
	active    *consumer // who receives, when single; nil until the next message
	joining   int       // consumers that wait for their first commands
	present   bool
	exclusive *consumer
	deleting  chan struct{} // closed when a delete that looked at the consumers, or that the last one leaves behind, has its result; nil without one
	frozen    int           // purges and deletes that are on their way: nothing is handed out, nor read for that (rule 3)
	thaws     int           // of them that are over

	reading
	levels       *readings     // of a queue with priorities; nil otherwise
	deferred     deferredHeap  // live again and not deliverable yet
	deferredMost int           // of them before those that are gone are dropped
	held         runSet        // handed out, and not settled in the truth yet
	back         runSet        // of these: given back, which is on its way into the log
	consumed     uint64        // the system lane's position behind the end of what was handed out without acknowledgement
	groups       *groups       // nil unless messages go out by groups
	age          time.Duration // of the leadership when deliverSome began: one look at the clock for many deliveries

	unwanted  uint64 // what lives for no time and is not above it expires: nobody was there for it
	lifetimes uint64 // the version that what was read goes by: see fsm.Machine.LifetimesVersion
	passed    passed

	claims *claiming // of a queue whose length is limited; nil otherwise

	mark     uint64 // sequences up to it may be handed out in this term (rule 11)
	asked    uint64 // the mark that is on its way
	handed   uint64 // messages that were handed out
	idle     uint64 // handed, when rest looked last
	lastSize int    // bytes of the message that was handed out last
	crowded  bool   // the next one has to wait for what others are sent

	damage error     // why the queue cannot be read
	again  time.Time // when that is tried again
}

func newView(l *leadership, q fsm.QueueInfo) *view {
	v := &view{leadership: l, queue: q, single: q.SingleActiveConsumer(), quorum: q.Quorum(), signal: make(chan struct{}, 1), reading: reading{cursor: q.FirstLive}, mark: q.Mark, asked: q.Mark, unwanted: q.Next - 1}
	if q.Limited {
		v.claims = newClaiming()
	}
	if q.Prioritized() {
		v.levels = &readings{}
	}
	v.groups = newGroups(v)
	return v
}

// wake lets dispatch look again. It never blocks.
func (v *view) wake() {
	select {
	case v.signal <- struct{}{}:
	default:
	}
}

// dispatch hands messages to consumers as long as there are any.
func (v *view) dispatch() {
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for {
		if v.leadership.broker.node.LeaseValid() {
			if !v.deliverAll() {
				return
			}
			if again := v.readAgain(); again > 0 {
				retry.Reset(again)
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

// deliverAll hands out what it can. It returns false, and dispatch ends, when nobody consumes any more.
func (v *view) deliverAll() bool {
	for {
		v.mu.Lock()
		if v.closed || v.turns.n == 0 {
			v.running = false
			v.mu.Unlock()
			return false
		}
		if !v.deliverSome() {
			return true
		}
	}
}

// deliverSome hands out a number of messages at most, and reports whether there may be more to hand out. The caller
// holds mu, which is released.
func (v *view) deliverSome() (more bool) {
	v.age, v.crowded = v.leadership.age(), false
	var removed []uint64
	var m fsm.Message // one for all: it is on the heap
	outgoing := &v.leadership.broker.outgoing
	v.undefer() // also when nobody can take it: else its time would seem to come again and again
	if v.claims != nil {
		v.claims.blocked = false
	}
	for range readAheadCount {
		c := v.pick()
		if c == nil {
			more = false
			break
		}
		size := v.unreadSize()
		if !outgoing.reserve(size) {
			v.crowded, more = true, false
			break
		}
		turn := c
		if v.groups == nil {
			m, more = v.take()
		} else {
			m, c, more = v.takeGrouped(turn)
		}
		if !more {
			outgoing.release(size)
			break
		}
		v.lastSize = len(m.Body)
		if c == turn {
			v.turns.served(c)
		}
		v.held.add(m.Sequence)
		v.handed++
		delivered := c.channel.deliver(c, v, &m)
		outgoing.release(size)
		if !delivered { // closed or out of credit meanwhile: it was not handed out
			if v.claims != nil {
				v.claims.reserved++
			}
			v.notHeld(m.Sequence, fsm.Return)
			continue
		}
		if c.autoAck {
			removed = append(removed, m.Sequence)
		}
	}
	if v.claims != nil {
		v.claimForDelivery()
	}
	if len(removed) > 0 { // with mu held: a consumer that leaves knows what to wait for
		v.leadership.system.submitSettle(v, fsm.Acknowledge, nil, removed...)
		v.consumed = v.leadership.system.position()
	}
	v.mu.Unlock()
	return more
}

// handOut gives ready messages to the consumers that can take them, before a request looks at what is ready: consumers
// that wait come first. What a client publishes faster than that is left to dispatch. What was claimed for consumers that have gone is back then.
func (v *view) handOut(ctx context.Context) error {
	for range maxHandOut {
		v.mu.Lock()
		if v.closed || !v.leadership.broker.node.LeaseValid() {
			v.mu.Unlock()
			return nil
		}
		if v.turns.n > 0 {
			if v.deliverSome() {
				continue
			}
			v.mu.Lock()
		}
		k := v.claims
		waiting := k != nil && k.removing > 0 || (v.hasRead() && v.asked > v.mark || k != nil && k.blocked) && v.pick() != nil
		v.mu.Unlock()
		if !waiting {
			return nil
		}
		// The mark, a claim, or the end of one is on its way in the log: behind it comes this.
		if _, err := v.leadership.system.call(ctx, fsm.MemberBoots{}); err != nil {
			return err
		}
	}
	return nil
}

// pick returns the next consumer that can take a message, nil when none can. The caller holds mu.
func (v *view) pick() *consumer {
	if v.frozen > 0 {
		return nil
	}
	if v.single {
		return v.pickActive()
	}
	return v.turns.pick()
}

// pickActive returns the active consumer if it can take a message. The caller holds mu.
func (v *view) pickActive() *consumer {
	next := v.nextActive()
	if next == nil || v.active == nil && v.back.n > 0 { // the previous consumer's messages come first
		return nil
	}
	if v.active = next; !next.ready() {
		return nil
	}
	return next
}

// nextActive returns the consumer that gets the next message. One of a higher priority replaces
// the active one as soon as that holds nothing; until then the result is nil. The caller holds mu.
func (v *view) nextActive() *consumer {
	switch first := v.turns.first(); {
	case first == nil || v.active == nil:
		return first
	case first.priority <= v.active.priority:
		return v.active
	case v.active.idle():
		return first
	}
	return nil
}

// take removes the first ready message from the view; ok is false when there is none that may be handed out now.
// The caller holds mu.
func (v *view) take() (m fsm.Message, ok bool) {
	if v.frozen > 0 || v.resting() {
		return m, false
	}
	if v.claims != nil {
		return v.takeClaimed()
	}
	v.undefer()
	for {
		m, status := v.front(false)
		if status != readOK || !v.isUntimely(&m) {
			return m, status == readOK
		}
	}
}

// resting reports whether the queue could not be read and is left alone for a while. The caller holds mu.
func (v *view) resting() bool {
	if v.damage != nil && time.Now().Before(v.again) {
		return true
	}
	v.damage = nil
	return false
}

func (v *view) damaged(err error) {
	v.damage, v.again = err, time.Now().Add(damageRetry)
	select {
	case v.leadership.broker.unreadable <- nil:
	default: // the repairer is at work, and looks again afterwards
	}
	v.leadership.broker.log.Error("a queue cannot be read; it is not served until it can be, or is repaired from another node", "queue", v.queue.Name, "vhost", v.queue.Vhost, "error", err)
}

// readAgain returns for how long a queue that could not be read is left alone yet, or one whose messages are to be retried
// later, or of which too much is set aside; 0 when it can be read.
func (v *view) readAgain() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.damage != nil:
		return max(time.Until(v.again), damageRetry/10)
	case v.crowded:
		return crowdedRetry
	case v.groups != nil && v.groups.aside >= maxAside:
		return asideInterval
	}
	return v.untilDeferred()
}

// reserve asks for a higher mark when the sequence comes near it. The caller holds mu.
func (v *view) reserve(sequence uint64) {
	if sequence+markStep/2 <= v.mark || v.asked > v.mark {
		return
	}
	v.asked = sequence + markStep
	upto := v.asked
	c := fsm.Mark{Queue: v.queue.Number, Upto: upto}
	done := CompleterFunc(func(r fsm.Result) {
		v.mu.Do(func() {
			if r.Code == fsm.OK {
				v.mark = upto
			}
			v.wake()
		})
	})
	_ = v.leadership.system.submit(context.Background(), false, submission{command: c, size: fsm.Size(c), done: done})
}

// settle sends the end of deliveries through a lane and, once it is applied, lets go of the messages, or has them
// back when they return. Then the consumers have their credit back, one for each delivery of theirs, and done, if any, hears of it.
func (v *view) settle(l *lane, kind fsm.SettleKind, sequences []uint64, consumers []*consumer, done func(fsm.Result)) {
	v.returning(kind, sequences, 1)
	c := &fsm.Settle{Queue: v.queue.Number, Kind: kind, Runs: toRuns(sequences)}
	applied := CompleterFunc(func(r fsm.Result) {
		v.ended(r, kind, sequences, consumers)
		if done != nil {
			done(r)
		}
	})
	if err := l.submit(context.Background(), false, submission{command: c, size: fsm.Size(c), done: applied}); err != nil && done != nil {
		e := AsError(err)
		done(fsm.Result{Code: e.Code, Message: e.Message})
	}
}

// ended is settled if the end of deliveries is applied; if not, only their credit is free.
func (v *view) ended(r fsm.Result, kind fsm.SettleKind, sequences []uint64, consumers []*consumer) {
	if r.Code == fsm.OK {
		v.settled(kind, sequences, consumers)
	} else {
		release(consumers)
	}
}

// settled lets go of messages whose end is applied, or has them back, and only then gives consumers their credit: who gets the next
// message must get one that returned, not what lies behind it. It does not block.
func (v *view) settled(kind fsm.SettleKind, sequences []uint64, consumers []*consumer) {
	v.mu.Do(func() {
		for _, q := range sequences {
			v.notHeld(q, kind)
		}
		release(consumers)
		if kind == fsm.Return {
			v.balance()
		}
		if kind == fsm.Return || v.groups != nil {
			v.wake()
		}
	})
}

// notHeld lets go of a message that was handed out, or has it back. The caller holds mu.
func (v *view) notHeld(sequence uint64, kind fsm.SettleKind) {
	v.held.remove(sequence)
	if v.claims != nil {
		v.claims.unhold(sequence)
	}
	if kind == fsm.Return {
		v.back.remove(sequence)
	}
	if v.groups != nil {
		v.groups.settled(sequence, kind)
	} else if kind == fsm.Return {
		v.putBack(sequence)
	}
}

// freeze has nothing handed out until thaw. It comes before a command is submitted that removes ready messages, or may have others do so,
// and waits for who reads messages from the disk: when the command is cut, everybody's confirms would wait for that.
func (v *view) freeze() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.frozen++
	v.readAfresh()
}

// inHand returns what consumers hold of a frozen queue. It is asked for when the command is cut.
func (v *view) inHand() []fsm.Run {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.held.runs(&v.back)
}

// thaw does not block.
func (v *view) thaw() {
	v.mu.Do(func() {
		v.frozen--
		v.thaws++
		v.wake()
	})
}

// thawed returns how often the queue was frozen and is not any more.
func (v *view) thawed() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.thaws
}

// counts returns how many messages consumers hold and how many consumers there are.
func (v *view) counts() (held uint64, consumers int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return uint64(v.held.n), v.turns.n
}

// close ends the view; with gone its queue was deleted and its consumers are told. It does not block.
func (v *view) close(gone bool) {
	v.mu.Do(func() {
		if v.closed {
			return
		}
		v.closed = true
		consumers := v.turns.all()
		v.turns, v.active = turns{}, nil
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
