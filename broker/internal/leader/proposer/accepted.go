package proposer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

// Limits on the time that AwaitOthers waits.
const (
	maxHeldWait      = 100 * time.Millisecond // for publishes that front ends hold
	maxSubmittedWait = time.Second            // for submitted commands
)

// Owner identifies the client of a submission queue. The broker's own queues have at most a Vhost.
type Owner struct {
	User   string
	Vhost  uint64
	Client *follow.Client // may be nil
	Waits  *waits.Account // may be nil
	// Routed, unless nil, counts the queues that the client's publishes reach.
	Routed *atomic.Uint64
	// Session and Progress are set for a resumable session. Progress is called with the number of the
	// queue's commands that are applied, after their Completers. It must not block.
	Session  fsm.Session
	Progress func(finished uint64)
}

// SetOwner records the queue's client. Call it before the queue is used.
func (q *Queue) SetOwner(o Owner) {
	q.owner, q.tenant = o, q.proposer.tenantOf(o.Vhost)
	if q.account != nil {
		q.account.Vhost = o.Vhost
	}
}

// heldPublishes counts the publishes that a front end has accepted but not submitted yet. Guarded
// by the proposer's mu.
type heldPublishes struct {
	begun, ended uint64
	progress     time.Time // when the first began or the last ended
}

// Hold announces a publish that will be submitted shortly, so that AwaitOthers waits for it. The
// caller must call release once, after it has submitted or abandoned the publish.
func (q *Queue) Hold() (release func()) {
	p := q.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	if q.held.begun == q.held.ended {
		q.held.progress = time.Now()
		p.holding[q] = struct{}{}
	}
	q.held.begun++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		q.held.progress = time.Now()
		q.held.ended++
		if q.held.ended == q.held.begun {
			delete(p.holding, q)
		}
		if q.watched > 0 {
			q.wake()
		}
	}
}

// AwaitOthers waits until the messages that other clients of the vhost have published or requeued
// so far have taken effect. It does not wait for later commands, nor for publishes that
// backpressure keeps out of their submission queue. When a time limit passes, it returns nil too.
func (q *Queue) AwaitOthers(ctx context.Context) error {
	p := q.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	targets := map[*Queue]uint64{}
	for other := range p.holding {
		if q.isPeer(other) && time.Since(other.held.progress) < maxHeldWait {
			targets[other] = other.held.begun
		}
	}
	awaitAll(ctx, maxHeldWait, targets, func(other *Queue) uint64 { return other.held.ended })
	q.awaitPeers(ctx, func(other *Queue) uint64 { return other.visible })
	return ctx.Err()
}

// countPositions holds the positions of a queue's last commands that matter to a count of messages.
// Guarded by the proposer's mu.
type countPositions struct {
	unanswered uint64 // an unconfirmed publish, a rejection or a requeue
	settlement uint64
	urgent     uint64 // any command that is not lazy
}

func (c *countPositions) note(s *Submission, position uint64) {
	if !s.isLazy() {
		c.urgent = position
	}
	if s.Settlement != nil {
		c.settlement = position
	}
	if s.Unconfirmed || s.Settlement != nil && s.Settlement.Kind() != fsm.Acknowledge {
		c.unanswered = position
	}
}

// WaitUrgent is like WaitVisible, but does not wait for a new session's record. It must therefore not
// precede a delivery (rule 27).
func (q *Queue) WaitUrgent(ctx context.Context) error {
	q.proposer.mu.Lock()
	target := q.counted.urgent
	q.proposer.mu.Unlock()
	return q.WaitFor(ctx, target)
}

// AwaitUnanswered is like AwaitOthers, but waits only for submitted commands that get no answer, so
// that their clients cannot wait for them.
func (q *Queue) AwaitUnanswered(ctx context.Context) {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	q.awaitPeers(ctx, func(other *Queue) uint64 { return other.counted.unanswered })
}

// ReadBetweenSettlements calls read. If one of the queue's earlier settlements may have been in flight
// meanwhile, it waits for them and calls read again: a settlement reaches the state machine before
// its dispatcher, so their counts may have disagreed.
func (q *Queue) ReadBetweenSettlements(ctx context.Context, read func()) error {
	p := q.proposer
	p.mu.Lock()
	finished, last := q.finished, q.counted.settlement
	p.mu.Unlock()
	read()
	p.mu.Lock()
	proposed := q.sent - uint64(len(q.items)-q.head)
	p.mu.Unlock()
	if min(last, proposed) <= finished {
		return nil
	}
	if err := q.WaitFor(ctx, last); err != nil {
		return err
	}
	read()
	return nil
}

// awaitPeers waits until each other client of the vhost has finished its commands up to a position.
// The caller holds the proposer's mu, which is released meanwhile.
func (q *Queue) awaitPeers(ctx context.Context, position func(*Queue) uint64) {
	p, targets := q.proposer, map[*Queue]uint64{}
	note := func(other *Queue) {
		if q.isPeer(other) && position(other) > other.finished {
			targets[other] = position(other)
		}
	}
	for _, other := range p.waitingQueues() {
		note(other)
	}
	for _, pr := range p.inFlight {
		for i := range pr.waiters {
			if other := pr.waiters[i].queue; i == 0 || other != pr.waiters[i-1].queue {
				note(other)
			}
		}
	}
	awaitAll(ctx, maxSubmittedWait, targets, func(other *Queue) uint64 { return other.finished })
}

// isPeer reports whether other belongs to another client of the same vhost.
func (q *Queue) isPeer(other *Queue) bool {
	return other != q && other.account != nil && other.owner.Vhost == q.owner.Vhost
}

// awaitAll waits until a counter of each queue has reached its target, for at most limit. The
// caller holds the proposer's mu, which is released meanwhile.
func awaitAll(ctx context.Context, limit time.Duration, targets map[*Queue]uint64, counter func(*Queue) uint64) {
	if len(targets) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for q, target := range targets {
		for counter(q) < target && ctx.Err() == nil {
			q.awaitChange(ctx)
		}
	}
}
