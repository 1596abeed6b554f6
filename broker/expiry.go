package broker

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// expiry ends messages whose time is over, until the leadership ends. What is handed out is checked again then, so that
// nobody gets an expired message; here they leave their queues. A queue costs nothing until its first message is due.
type expiry struct {
	leadership *leadership
	mu         sync.Mutex
	idle       map[uint64]time.Time // queues in which everything that is due is held, by when to look again; guarded by mu
}

func (l *leadership) expireMessages(ctx context.Context) {
	e := &expiry{leadership: l, idle: map[uint64]time.Time{}}
	tick := time.NewTicker(expiryInterval)
	defer tick.Stop()
	for {
		for e.pass(ctx) { // one after the other while there is more than a command takes
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// pass submits a command for each queue that has messages which are due, waits until they are applied, and reports
// whether there may be more.
func (e *expiry) pass(ctx context.Context) (more bool) {
	l := e.leadership
	due := l.broker.machine.Due(l.broker.clock.now(), math.MaxInt)
	e.forget(due)
	for _, number := range due {
		if e.isIdle(number) {
			continue
		}
		last, thaws := l.broker.machine.LastSequence(number), 0
		if v := l.existingView(number); v != nil { // consumers that wait come first
			thaws = v.thawed()
			if err := v.handOut(ctx); err != nil {
				return false
			}
		}
		_ = l.system.submit(ctx, true, submission{size: expireBytes, prepare: e.due(number, last, thaws),
			done: CompleterFunc(func(r fsm.Result) {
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
	if err := l.system.wait(ctx); err != nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return more
}

// forget drops what is known of queues in which nothing is due any more: they may be gone.
func (e *expiry) forget(due []uint64) {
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

// due names the messages up to last whose time is over and that no consumer holds. From now on none of them is handed out (rule 3), unless a
// policy lets them live on: then the command, which is made when the entry is cut, ends nothing. Looking at the queue takes its lock, and so is
// done before. thaws is what the queue's thawed returned before consumers got what there was.
func (e *expiry) due(number, last uint64, thaws int) func() fsm.Command {
	l := e.leadership
	machine, now := l.broker.machine, l.broker.clock.now()
	v := l.existingView(number)
	if v == nil {
		return func() fsm.Command {
			if l.existingView(number) != nil { // somebody has come
				return &fsm.Expire{Queue: number}
			}
			return &fsm.Expire{Queue: number, Runs: toRuns(machine.ExpiredIn(number, now, expireStep))}
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	lifetimes := machine.LifetimesVersion()
	var due []uint64
	if v.frozen == 0 && v.thaws == thaws { // else consumers may wait for them
		for _, sequence := range machine.ExpiredIn(number, now, expireStep+v.held.n) {
			if sequence <= last && !v.held.has(sequence) {
				due = append(due, sequence)
				v.unwanted = max(v.unwanted, sequence)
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

// isExpired reports whether a message must not be handed out any more, since its time is over. One that lives for no
// time goes to a consumer that is there already or to none: not to a second one, nor behind others of its group (aside). The caller holds mu.
func (v *view) isExpired(m *fsm.Message, aside bool) bool {
	switch {
	case m.Expires == 0:
		return false
	case m.Expires < 0:
		return aside || m.DeliveryCount > 0 || m.Sequence <= v.unwanted
	}
	return m.ExpiredAt(v.leadership.broker.clock.now())
}

// isUntimely reports whether a message must not be handed out now, for its time is over or has yet to come, and then keeps in mind that it
// is there. The caller holds mu.
func (v *view) isUntimely(m *fsm.Message) bool {
	if v.isExpired(m, false) {
		v.passed.add(m.Sequence, v)
		return true
	}
	return v.isDeferred(m)
}

// passed are messages that were not handed out since their time was over. They leave the queue soon, unless a policy lets them live on.
// Guarded by the view's mu.
type passed struct {
	sequences []uint64
	most      int // before those that are gone are dropped
}

func (p *passed) add(sequence uint64, v *view) {
	if p.sequences = append(p.sequences, sequence); len(p.sequences) > p.most {
		p.sequences = slices.DeleteFunc(p.sequences, v.isGone)
		p.most = 2*len(p.sequences) + passedSpare
	}
}

// retime has what was read and not handed out expire as policies say now. The caller holds mu.
func (v *view) retime() {
	machine := v.leadership.broker.machine
	version := machine.LifetimesVersion()
	if version == v.lifetimes {
		return
	}
	v.lifetimes = version
	v.readAfresh()
	for _, sequence := range v.passed.sequences { // they may have longer to live now
		v.putBack(sequence)
	}
	v.passed = passed{}
}

// expireUnwanted makes what lives for no time and waits now unavailable, unless somebody is there who is about to get it. The caller holds mu.
func (v *view) expireUnwanted() {
	if v.frozen == 0 && v.pick() == nil {
		v.unwanted = max(v.unwanted, v.leadership.broker.machine.LastSequence(v.queue.Number))
	}
}
