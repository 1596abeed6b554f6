package broker

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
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
		if d := l.existingDispatcher(number); d != nil { // waiting consumers are served first
			thaws = d.Thaws()
			if err := d.Flush(ctx); err != nil {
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
					more = more || r.Messages >= dispatch.ExpireStep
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
	d := l.existingDispatcher(number)
	if d == nil {
		return func() fsm.Command {
			if l.existingDispatcher(number) != nil { // a client may have received the messages since
				return &fsm.Expire{Queue: number}
			}
			return &fsm.Expire{Queue: number, Runs: dispatch.ToRuns(machine.ExpiredIn(number, now, dispatch.ExpireStep))}
		}
	}
	return d.PrepareExpiry(now, last, thaws)
}
