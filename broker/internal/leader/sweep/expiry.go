package sweep

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// ExpireOnce removes the expired messages of all queues and waits until that is applied. It is for
// a Sweeper that was not started.
func (s *Sweeper) ExpireOnce(ctx context.Context) {
	s.addDeadlines(s.env.Machine.AllDeadlines())
	now := s.env.Clock.Now()
	var rounds [][]uint64
	for due := s.expiry.take(now); len(due) > 0; due = s.expiry.take(now) {
		rounds = append(rounds, due)
	}
	for _, due := range rounds {
		s.expireMessages(ctx, now, due)
	}
}

// expiryCheck is the check of one queue for expired messages.
type expiryCheck struct {
	queue    uint64
	selected uint64      // expired messages that no consumer holds
	unacked  uint64      // deliveries that the selection had to pass over
	removed  chan uint64 // receives the number of removed messages; nil if no command was submitted
}

// expireMessages submits one command for each queue that has expired messages and waits until they
// are applied. Dispatchers check TTLs themselves, so no expired message is delivered meanwhile.
func (s *Sweeper) expireMessages(ctx context.Context, now int64, due []uint64) (r round) {
	checks := make([]expiryCheck, len(due))
	removals := removals{system: s.env.System}
	for i, number := range due {
		checks[i].queue = number
		if s.beginExpiry(ctx, now, &checks[i]) != nil || removals.add(ctx, checks[i].selected) != nil {
			return r // the leadership has ended
		}
	}
	for _, c := range checks {
		removed := uint64(0)
		if c.removed != nil {
			select {
			case removed = <-c.removed:
			case <-ctx.Done():
				return r
			}
		}
		r.handled += int(removed)
		r.backlog = r.backlog || removed >= dispatch.ExpireStep
		s.rescheduleExpiry(now, c, removed)
	}
	return r
}

// beginExpiry selects the expired messages of a queue and submits their command.
//
// A queue can be overdue without such messages, because they are unacknowledged or were consumed.
// It then gets an empty command every overdueInterval, which refreshes its index of expiry times.
func (s *Sweeper) beginExpiry(ctx context.Context, now int64, c *expiryCheck) error {
	if at := s.env.Machine.Deadlines(c.queue).Expiry; at == 0 || at > now {
		return nil
	}
	if s.env.Machine.Schedules(c.queue) { // only a dispatcher spares early messages
		s.env.OpenDispatcher(c.queue)
	}
	last, thaws := s.env.Machine.LastSequence(c.queue), 0
	if d := s.env.Dispatcher(c.queue); d != nil { // waiting consumers are served first
		thaws = d.Thaws()
		if err := d.Flush(ctx); err != nil {
			return err
		}
		c.unacked, _ = d.Counts()
	}
	prepare := s.prepareExpiry(c.queue, last, thaws)
	for _, run := range prepare().(*fsm.Expire).Runs {
		c.selected += run.To - run.From + 1
	}
	if refreshAt, ok := s.overdue[c.queue]; c.selected == 0 && (!ok || now < refreshAt) {
		return nil
	}
	delete(s.overdue, c.queue)
	c.removed = make(chan uint64, 1)
	return s.env.System.Submit(ctx, true, proposer.Submission{Size: expireBytes, Prepare: prepare,
		Done: proposer.CompleterFunc(func(r fsm.Result) { c.removed <- r.Messages })})
}

// rescheduleExpiry sets the time of a queue's next check.
func (s *Sweeper) rescheduleExpiry(now int64, c expiryCheck, removed uint64) {
	next := s.env.Machine.Deadlines(c.queue).Expiry
	if next == 0 || next > now || removed > 0 {
		delete(s.overdue, c.queue)
		s.expiry.finish(c.queue, next, 0)
		return
	}
	if _, ok := s.overdue[c.queue]; !ok {
		s.overdue[c.queue] = now + overdueInterval.Milliseconds()
	}
	// Every change of an overdue queue asks for another check. Limit the cost of those checks.
	rest := min(int64(c.unacked/unackedPerMilli), overdueInterval.Milliseconds())
	if c.selected > 0 {
		rest = max(rest, maxPause.Milliseconds())
	}
	if next = s.env.Machine.ExpiryAfter(c.queue, now); next == 0 || next > s.overdue[c.queue] {
		next = s.overdue[c.queue]
	}
	s.expiry.finish(c.queue, next, now+rest)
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
