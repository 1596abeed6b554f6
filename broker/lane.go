package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/flow"
	"github.com/warrenmq/warren/fsm"
)

// Queue is a submission queue: the ordered commands of one session, or of the broker itself. It
// bounds the bytes and commands that its owner has in flight. Safe for concurrent use; its fields
// are guarded by the proposer's mu.
type lane struct {
	proposer   *proposer
	account    *flow.Account // the client's pacing account; nil for the broker's queues
	priority   bool          // its commands precede those of all other queues in an entry
	items      []submission
	head       int           // index in items of the first command not cut yet
	peak       int           // maximum length of items since the last Trim
	active     bool          // the queue is in Proposer.active
	bytes      int           // size of the submitted, unfinished commands
	unfinished int           // number of submitted, unfinished commands
	finished   uint64        // commands finished, including lost ones
	sent       uint64        // commands submitted
	lost       uint64        // trailing commands that failed because the leadership ended
	visible    uint64        // position of the last command that can add or requeue messages
	deaths     []deathRecord // see HasPendingDeadLetters; oldest first
	sealed     bool          // see Seal
	open       *settlement   // the last submitted Mergeable, until it is cut
	watched    int           // callers waiting on changed
	changed    chan struct{} // closed and replaced by wake
	pipeline
}

func (p *proposer) newLane() *lane {
	return &lane{proposer: p, account: &flow.Account{}, changed: make(chan struct{})}
}

// hasCapacity reports whether the queue accepts another command. The limit over all queues does not
// apply to an empty queue, nor to the broker's own: that one nearly always has auto-acks in flight,
// and new consumers wait for it.
func (l *lane) hasCapacity() bool {
	return l.bytes < maxQueueBytes && l.unfinished < maxQueueCommands && (l.bytes == 0 || l.account == nil || l.proposer.bytes < l.proposer.most)
}

// wake wakes all callers that wait on changed. The caller holds mu.
func (l *lane) wake() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Submit appends commands to the queue in order and takes ownership of them. With wait, it first
// blocks until the queue has capacity. It submits nothing and returns an error if the feature level
// is too low for a command, the proposer is closed, or, with wait, ctx ends or the queue is sealed.
func (l *lane) submit(ctx context.Context, wait bool, subs ...submission) error {
	p := l.proposer
	if err := checkFeatureLevel(p.leadership.broker.machine, subs); err != nil {
		return err
	}
	p.mu.Lock()
	for wait && !p.closed && !l.sealed && !l.hasCapacity() {
		l.watched++
		p.flush()
		changed := l.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
		l.watched--
		if ctx.Err() != nil {
			p.mu.Unlock()
			return ctx.Err()
		}
	}
	defer p.mu.Unlock()
	switch {
	case p.closed:
		if !wait { // such callers may ignore the error, so Wait must report the loss
			n := uint64(len(subs))
			l.sent, l.lost, l.finished = l.sent+n, l.lost+n, l.finished+n
		}
		return errorf(NotLeader, "NOT_LEADER - this node no longer leads")
	case wait && l.sealed:
		return errSealed
	}
	now := time.Now()
	for i := range subs {
		if s := &subs[i]; s.settling != nil {
			s.size, l.open = s.settling.size(), s.settling
		} else if _, ok := s.command.(*fsm.Transaction); ok { // later requeues must not merge into a command before it
			l.open = nil
		}
		l.bytes += subs[i].size
		p.bytes += subs[i].size
		p.uncut += subs[i].size
		l.sent++
		subs[i].pipelined = subs[i].isPublish() && l.addPublish(now) && !subs[i].isRPC()
		p.noteSubmission(&subs[i])
		if s := subs[i].settling; s == nil || s.kind != fsm.Acknowledge {
			l.visible = l.sent
		}
	}
	if len(subs) > 0 {
		subs[0].since = now
	}
	l.compact(len(subs))
	l.items = append(l.items, subs...)
	l.peak = max(l.peak, len(l.items))
	l.unfinished += len(subs)
	if !l.active && len(subs) > 0 {
		l.active = true
		if l.priority {
			p.active = slices.Insert(p.active, 0, l)
		} else {
			p.active = append(p.active, l)
		}
	}
	if p.due() {
		p.ready.Signal()
	}
	return nil
}

// Flush ends the linger time of the queue's waiting commands.
func (l *lane) flush() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	if l.active {
		l.proposer.flush()
	}
}

// compact reuses the space of cut commands if appending n more would grow items. A queue that never
// runs empty thus uses memory only for its waiting commands. The caller holds mu.
func (l *lane) compact(n int) {
	waiting := len(l.items) - l.head
	if len(l.items)+n <= cap(l.items) || l.head < waiting {
		return
	}
	copy(l.items, l.items[l.head:])
	clear(l.items[waiting:])
	l.items, l.head = l.items[:waiting], 0
}

// spareCommands is the capacity that an idle queue may always keep.
const spareCommands = 64

// Trim releases the capacity that a past burst left behind. Call it periodically: a Submission is
// far larger than a small encoded command, so each connection could otherwise keep megabytes.
func (l *lane) trim() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	if !l.active && cap(l.items) > 4*max(l.peak, spareCommands) {
		l.items = nil
	}
	l.peak = len(l.items)
}

// errSealed fails requests that are still running when their client disconnects.
var errSealed = errors.New("the client has disconnected")

// Seal makes Submit with wait fail from now on, which rejects the requests of a disconnected
// client. Cleanup commands, which are submitted without wait, are still accepted.
func (l *lane) seal() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	l.sealed = true
	l.wake()
}

// Position returns the number of commands submitted so far, for use with WaitFor.
func (l *lane) position() uint64 {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	return l.sent
}

// WaitVisible waits until the messages published, rejected or requeued so far have taken effect.
// Unlike Wait, it does not wait for trailing acknowledgements.
func (l *lane) show(ctx context.Context) error {
	l.proposer.mu.Lock()
	target := l.visible
	l.proposer.mu.Unlock()
	return l.waitFor(ctx, target)
}

// Wait waits until all commands submitted so far have finished. It fails with LeadershipLost if the
// leadership ended before they were applied.
func (l *lane) wait(ctx context.Context) error { return l.waitFor(ctx, l.position()) }

// WaitFor is like Wait, but only for the commands up to a Position.
func (l *lane) waitFor(ctx context.Context, target uint64) error {
	p := l.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	for l.finished < target && ctx.Err() == nil {
		l.watched++
		p.flush()
		changed := l.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
		l.watched--
	}
	if target > l.sent-l.lost {
		return errorf(LeadershipLost, "LEADERSHIP_LOST - the leader changed before the outcome was known")
	}
	return ctx.Err()
}

// Check refuses a command with a value that the log cannot encode.
func inRange(c fsm.Command) error {
	if err := fsm.Check(c); err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the request has a value out of its range: %v", err)
	}
	return nil
}

// Call checks and submits one command and waits for its result. A failed result is also returned as
// an error.
func (l *lane) call(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if err := inRange(c); err != nil {
		return fsm.Result{}, err
	}
	return l.callSubmission(ctx, submission{command: c, size: fsm.Size(c)})
}

func (l *lane) callSubmission(ctx context.Context, s submission) (fsm.Result, error) {
	done := make(chan fsm.Result, 1)
	s.done = CompleterFunc(func(r fsm.Result) { done <- r })
	if err := l.submit(ctx, true, s); err != nil {
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, resultError(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}
