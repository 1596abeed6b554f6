package sweep

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// expireMessages removes expired messages from their queues until ctx ends. Dispatchers check TTLs
// themselves, so no expired message is delivered in the meantime.
func (s *Sweeper) expireMessages(ctx context.Context) {
	tick := time.NewTicker(expiryInterval)
	defer tick.Stop()
	for {
		for s.ExpireOnce(ctx) { // repeat while more expired messages may remain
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
func (s *Sweeper) ExpireOnce(ctx context.Context) (more bool) {
	due := s.env.Machine.Due(s.env.Clock.Now(), math.MaxInt)
	s.pruneIdle(due)
	for _, number := range due {
		if s.isIdle(number) {
			continue
		}
		last, thaws := s.env.Machine.LastSequence(number), 0
		if d := s.env.Dispatcher(number); d != nil { // waiting consumers are served first
			thaws = d.Thaws()
			if err := d.Flush(ctx); err != nil {
				return false
			}
		}
		_ = s.env.System.Submit(ctx, true,
			proposer.Submission{Size: expireBytes, Prepare: s.prepareExpiry(number, last, thaws),
				Done: proposer.CompleterFunc(func(r fsm.Result) {
					s.mu.Lock()
					defer s.mu.Unlock()
					switch {
					case r.Code != fsm.OK:
					case r.Messages == 0:
						s.idle[number] = time.Now().Add(expiryIdle)
					default:
						more = more || r.Messages >= dispatch.ExpireStep
					}
				})})
	}
	if err := s.env.System.Wait(ctx); err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return more
}

// pruneIdle removes the queues without expired messages from s.idle, since they may have been
// deleted.
func (s *Sweeper) pruneIdle(due []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.idle, func(number uint64, _ time.Time) bool {
		_, found := slices.BinarySearch(due, number)
		return !found
	})
}

func (s *Sweeper) isIdle(number uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, ok := s.idle[number]
	if ok && !time.Now().Before(until) {
		delete(s.idle, number)
		return false
	}
	return ok
}

// prepareExpiry returns the function that builds a queue's Expire command when the log entry is
// assembled. See Dispatcher.PrepareExpiry for the arguments last and thaws.
func (s *Sweeper) prepareExpiry(number, last uint64, thaws int) func() fsm.Command {
	machine, now := s.env.Machine, s.env.Clock.Now()
	d := s.env.Dispatcher(number)
	if d == nil {
		return func() fsm.Command {
			if s.env.Dispatcher(number) != nil { // a dispatcher was created meanwhile and may have delivered the messages
				return &fsm.Expire{Queue: number}
			}
			return &fsm.Expire{Queue: number,
				Runs: dispatch.ToRuns(machine.ExpiredIn(number, now, dispatch.ExpireStep))}
		}
	}
	return d.PrepareExpiry(now, last, thaws)
}
