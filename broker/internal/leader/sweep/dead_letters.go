package sweep

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// deadLetterRouter routes a vhost's dead letters. A dead message stays in its queue in the dying
// state until an fsm.DeadLetter command carries it to its destination.
type deadLetterRouter struct {
	*Sweeper
	vhost       uint64
	submissions *proposer.Queue
	progress    map[uint64]*queueProgress // by queue number
	// large serializes dead letters that are uploaded in parts, because every node keeps an extra
	// copy of each in memory meanwhile.
	large sync.Mutex
}

// queueProgress tracks the dead letters of one queue. They are routed in bounded steps, so that a
// large backlog does not delay other queues. Each step starts with the new dead letters, so that
// unroutable ones do not delay them.
type queueProgress struct {
	stuck     fsm.DyingSet    // dead letters that reached no queue
	corrupt   map[uint64]bool // the part of stuck that cannot be read
	refusal   fsm.Result      // the most recent reason for that
	retryAt   time.Time       // when to retry the dead letters that reached no queue
	backoff   time.Duration   // the last retry delay; 0 if none yet
	from, to  uint64          // range of sequences left in the current retry; 0 if none is running
	skipUntil time.Time       // a corrupt queue is skipped until this time
	deleted   bool            // the retry that follows the queue's deletion has been scheduled
}

// backOff schedules the next retry of the unroutable dead letters, doubling the delay.
func (r *queueProgress) backOff() {
	if r.stuck.Len() == 0 {
		*r = queueProgress{}
		return
	}
	r.backoff = min(max(2*r.backoff, MinDeadLetterRetry), MaxDeadLetterRetry)
	r.retryAt = time.Now().Add(r.backoff)
	r.from, r.to = 0, 0
}

// retryIfDeleted starts a retry once the queue is deleted. The waiting dead letters then join its other
// messages in the trash, which an operator may be about to restore.
func (r *queueProgress) retryIfDeleted(m *fsm.Machine, number uint64) {
	if r.stuck.Len() == 0 || r.deleted || m.FeatureLevel() < fsm.LevelFullTrash {
		return
	}
	if _, exists := m.QueueByNumber(number); !exists {
		r.deleted, r.retryAt, r.from, r.to = true, time.Now(), 0, 0
	}
}

// step advances the queues that have dead letters by one step. It works on many queues
// concurrently, because each waits for the log. It returns the time until there is more work,
// assuming that no further messages die.
func (dr *deadLetterRouter) step(ctx context.Context, dying []uint64) time.Duration {
	next := time.Hour
	own, shared := make(chan struct{}, 1), dr.workers
	if reason, _ := dr.env.Flow.State(); reason != "" { // route one queue at a time while publishes are blocked
		shared = nil
	}
	var work sync.WaitGroup
	var mu sync.Mutex // guards next
	sooner := func(wait time.Duration) { mu.Lock(); next = min(next, wait); mu.Unlock() }
	slices.Sort(dying)
	maps.DeleteFunc(dr.progress, func(number uint64, _ *queueProgress) bool {
		// Forget the queues that were deleted or have no dead letters.
		_, found := slices.BinarySearch(dying, number)
		return !found
	})
	for _, number := range dying {
		r := dr.progress[number]
		if r == nil {
			r = new(queueProgress)
			dr.progress[number] = r
		}
		r.retryCorrupt(dr.env.Machine, number)
		r.retryIfDeleted(dr.env.Machine, number)
		if wait := dr.idleFor(number, r); wait > 0 {
			sooner(wait)
			continue
		}
		slots := own
		select {
		case own <- struct{}{}:
		case shared <- struct{}{}:
			slots = shared
		}
		work.Go(func() {
			defer func() { <-slots }()
			wait, err := dr.advance(ctx, number, r)
			if errors.Is(err, errNoMemory) {
				wait = memoryRetry
			} else if err != nil {
				info, _ := dr.env.Machine.QueueByNumber(number)
				dr.env.Logger.Error("failed to read dead letters; will retry", "queue", info.Name,
					"vhost", info.Vhost, "error", err)
				wait, r.skipUntil = corruptionRetry, time.Now().Add(corruptionRetry)
			}
			sooner(wait)
		})
	}
	work.Wait()
	dr.publishRetained()
	return next
}

// idleFor returns how long a queue needs no step, provided that no further messages die.
func (dr *deadLetterRouter) idleFor(number uint64, r *queueProgress) time.Duration {
	wait := time.Until(r.skipUntil)
	if wait > 0 || r.stuck.Len() == 0 {
		return wait
	}
	if n, _ := dr.env.Machine.DyingLen(number); n != uint64(r.stuck.Len()) {
		return 0
	}
	return time.Until(r.retryAt)
}

// Retained describes the dead letters that stay in their queue because no destination accepts them.
type Retained struct {
	Messages uint64
	Refusal  fsm.Result // the most recent reason; see fsm.Machine.WhyStays
	RetryAt  time.Time

	vhost uint64
}

// Retained returns a queue's retained dead letters as of the last routing step.
func (s *Sweeper) Retained(queue uint64) Retained {
	s.retainedMu.Lock()
	defer s.retainedMu.Unlock()
	return s.retained[queue]
}

func (dr *deadLetterRouter) publishRetained() {
	dr.retainedMu.Lock()
	defer dr.retainedMu.Unlock()
	maps.DeleteFunc(dr.retained, func(_ uint64, r Retained) bool { return r.vhost == dr.vhost })
	for number, r := range dr.progress {
		if n := r.stuck.Len() - len(r.corrupt); n > 0 {
			dr.retained[number] = Retained{Messages: uint64(n), Refusal: r.refusal, RetryAt: r.retryAt, vhost: dr.vhost}
		}
	}
}

// advance routes one batch of a queue's new dead letters and, if their retry is due, one batch of
// those that were unroutable before. It returns the time until there is more work, assuming that no
// new dead letters appear, and any read error.
func (dr *deadLetterRouter) advance(ctx context.Context, number uint64,
	r *queueProgress) (next time.Duration, err error) {
	last, err := dr.routeBatch(ctx, number, r, 0, r.stuck)
	if err != nil {
		return 0, err
	}
	if next = time.Hour; last > 0 {
		next = 0 // there may be more dead letters, so continue immediately
	}
	if r.backoff == 0 || r.stuck.Len() == 0 { // start or reset the backoff
		r.backOff()
	}
	if r.stuck.Len() == 0 {
		return next, nil
	}
	if wait := time.Until(r.retryAt); wait > 0 {
		return min(next, wait), nil
	}
	if r.to == 0 { // later messages are not part of this retry
		r.to = dr.env.Machine.LastSequence(number) + 1
	}
	if last, err = dr.routeBatch(ctx, number, r, r.from, fsm.DyingSet{}); err != nil {
		return 0, err
	}
	if r.from = last + 1; last == 0 || r.from >= r.to {
		r.backOff()
	}
	return 0, nil
}

// routeBatch routes the next dead letters of a queue and records which reached no queue. It starts
// at the sequence from, and skips the set given as without. It returns the last sequence that it
// read, or 0 if there was none.
func (dr *deadLetterRouter) routeBatch(ctx context.Context, number uint64, r *queueProgress,
	from uint64, without fsm.DyingSet) (last uint64, err error) {
	if size := dr.env.Machine.NextDyingSize(number, from, without); size > fsm.MaxInlineBody {
		dr.large.Lock()
		defer dr.large.Unlock()
		release, err := dr.reserve(number, size)
		if err != nil {
			return 0, err
		}
		defer release()
	}
	dying, err := dr.env.Machine.ReadDying(number, from, without, dispatch.ReadAheadCount, dispatch.ReadAheadBytes)
	if corrupt := dr.env.Unrepairable.Skippable(err); corrupt != nil {
		r.skipCorrupt(corrupt.Sequences)
		last = slices.Max(corrupt.Sequences)
	} else if err != nil {
		return 0, err
	}
	type outcome struct {
		sequence uint64
		result   fsm.Result
	}
	outcomes := make(chan outcome, len(dying))
	for i := range dying {
		sequence := dying[i].Sequence
		last = max(last, sequence)
		done := func(r fsm.Result) { outcomes <- outcome{sequence, r} }
		if refusal := dr.env.Machine.WhyStays(number, &dying[i]); refusal.Code != fsm.OK {
			done(refusal)
		} else if err := dr.submit(ctx, number, &dying[i], done); err != nil {
			return 0, nil // the leadership has ended
		}
	}
	for range dying {
		select {
		case o := <-outcomes:
			if o.result.Code == fsm.OK {
				r.stuck.Remove(o.sequence)
			} else {
				r.stuck.Add(o.sequence)
				r.refusal = o.result
			}
		case <-ctx.Done():
			return 0, nil
		}
	}
	return last, nil
}

// submit submits the command that routes one dead letter.
func (dr *deadLetterRouter) submit(ctx context.Context, number uint64, m *fsm.Message,
	done proposer.CompleterFunc) error {
	return dr.submitMessage(ctx, dr.submissions, m, func(p fsm.Publish) fsm.Command {
		return &fsm.DeadLetter{Queue: number, Sequence: m.Sequence, Deaths: m.Deaths, Message: p}
	}, done)
}
