package broker

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// expiry ends messages whose time is over, until the leadership ends. What is handed out is checked
// again then, so that nobody gets an expired message; here they leave their queues. A queue costs
// nothing until its first message is due.
type expiry struct {
	leadership *leadership
	mu         sync.Mutex
	idle       map[uint64]time.Time // idle holds the queues whose expired messages are all unacknowledged, with the time to check them again. Guarded by mu.
}

func (l *leadership) expireMessages(ctx context.Context) {
	e := &expiry{leadership: l, idle: map[uint64]time.Time{}}
	tick := time.NewTicker(expiryInterval)
	defer tick.Stop()
	for {
		for e.pass(ctx) { // repeat while a command was full
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// ExpireOnce submits one command for each queue that has expired messages, waits until they are
// applied, and reports whether there may be more. Queues without a due message cost nothing.
func (e *expiry) pass(ctx context.Context) (more bool) {
	l := e.leadership
	due := l.broker.machine.Due(l.broker.clock.Now(), math.MaxInt)
	e.pruneIdle(due)
	for _, number := range due {
		if e.isIdle(number) {
			continue
		}
		last, thaws := l.broker.machine.LastSequence(number), 0
		if v := l.existingDispatcher(number); v != nil { // waiting consumers are served first
			thaws = v.thawed()
			if err := v.handOut(ctx); err != nil {
				return false
			}
		}
		_ = l.system.Submit(ctx, true, proposer.Submission{Size: expireBytes, Prepare: e.prepareExpiry(number, last, thaws),
			Done: CompleterFunc(func(r fsm.Result) {
				e.mu.Lock()
				defer e.mu.Unlock()
				switch {
				case r.Code != fsm.OK:
				case r.Messages == 0:
					e.idle[number] = time.Now().Add(expiryIdle)
				default:
					more = more || r.Messages >= expireStep
				}
			})})
	}
	if err := l.system.Wait(ctx); err != nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return more
}

// pruneIdle forgets the idle queues that have no due messages, since they may have been deleted.
func (e *expiry) pruneIdle(due []uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.idle, func(number uint64, _ time.Time) bool {
		_, found := slices.BinarySearch(due, number)
		return !found
	})
}

func (e *expiry) isIdle(number uint64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	until, ok := e.idle[number]
	if ok && !time.Now().Before(until) {
		delete(e.idle, number)
		return false
	}
	return ok
}

// prepareExpiry returns the function that builds a queue's Expire command when its entry is cut.
// See Dispatcher.PrepareExpiry for last and thaws.
func (e *expiry) prepareExpiry(number, last uint64, thaws int) func() fsm.Command {
	l := e.leadership
	machine, now := l.broker.machine, l.broker.clock.Now()
	v := l.existingDispatcher(number)
	if v == nil {
		return func() fsm.Command {
			if l.existingDispatcher(number) != nil { // a client may have received the messages since
				return &fsm.Expire{Queue: number}
			}
			return &fsm.Expire{Queue: number, Runs: toRuns(machine.ExpiredIn(number, now, expireStep))}
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	lifetimes := machine.LifetimesVersion()
	var due []uint64
	if v.frozen == 0 && v.thaws == thaws { // otherwise consumers may be waiting for the messages
		for _, sequence := range machine.ExpiredIn(number, now, expireStep+v.unacked.n) {
			if sequence <= last && !v.unacked.has(sequence) {
				due = append(due, sequence)
				v.zeroTTLMark = max(v.zeroTTLMark, sequence)
			}
		}
	}
	if v.claims != nil {
		v.expireClaimed(due)
	}
	return func() fsm.Command {
		if machine.LifetimesVersion() != lifetimes {
			due = nil
		}
		return &fsm.Expire{Queue: number, Runs: toRuns(due)}
	}
}

// isExpired reports whether a message's TTL forbids delivering it. A message with a TTL of zero can
// only go to a consumer that is already waiting: it expires instead of being redelivered or being
// set aside behind its group (aside). The caller holds mu.
func (v *view) isExpired(m *fsm.Message, aside bool) bool {
	switch {
	case m.Expires == 0:
		return false
	case m.Expires < 0:
		return aside || m.DeliveryCount > 0 || m.Sequence <= v.zeroTTLMark
	}
	return m.ExpiredAt(v.leadership.broker.clock.Now())
}

// skipIfUntimely reports whether a message is expired or not due yet, and if so remembers it. The
// caller holds mu.
func (v *view) skipIfUntimely(m *fsm.Message) bool {
	if v.isExpired(m, false) {
		v.skipped.add(m.Sequence, v)
		return true
	}
	return v.deferIfEarly(m)
}

// skippedExpired lists the messages that were skipped because they had expired. They are removed
// from the queue soon, unless a policy extends their TTL. Guarded by the dispatcher's mu.
type skippedExpired struct {
	sequences []uint64
	limit     int // length at which removed messages are pruned
}

func (p *skippedExpired) add(sequence uint64, v *view) {
	if p.sequences = append(p.sequences, sequence); len(p.sequences) > p.limit {
		p.sequences = slices.DeleteFunc(p.sequences, v.isGone)
		p.limit = 2*len(p.sequences) + skippedSpare
	}
}

// refreshTTLs discards the read-ahead and reconsiders skipped messages after a policy has changed
// TTLs. The caller holds mu.
func (v *view) refreshTTLs() {
	machine := v.leadership.broker.machine
	version := machine.LifetimesVersion()
	if version == v.ttlVersion {
		return
	}
	v.ttlVersion = version
	v.dropAllReadAhead()
	for _, sequence := range v.skipped.sequences { // their TTL may be longer now
		v.putBack(sequence)
	}
	v.skipped = skippedExpired{}
}

// expireZeroTTL marks the queue's current messages with a TTL of zero as expired, unless a consumer
// is about to receive them. The caller holds mu.
func (v *view) expireZeroTTL() {
	if v.frozen == 0 && v.pick() == nil {
		v.zeroTTLMark = max(v.zeroTTLMark, v.leadership.broker.machine.LastSequence(v.queue.Number))
	}
}
