package proposer

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

// Queue is a submission queue: the ordered commands of one session, or of the broker itself. It
// bounds the bytes and commands that its owner has in flight. Safe for concurrent use; its fields
// are guarded by the proposer's mu.
type Queue struct {
	proposer   *Proposer
	tenant     *tenant
	account    *flow.Account // used to throttle the client; nil for the broker's own queues
	priority   bool          // this queue's commands precede those of all other queues in an entry
	items      []Submission
	head       int           // index in items of the first command that is not in a log entry yet
	peak       int           // maximum length of items since the last Trim
	active     bool          // the queue has submissions that are not in a log entry yet
	bytes      int           // size of the submitted, unfinished commands
	unfinished int           // number of submitted, unfinished commands
	finished   uint64        // commands finished, including lost ones
	sent       uint64        // commands submitted
	lost       uint64        // trailing commands that failed because the leadership ended
	visible    uint64        // position of the last command that can add or requeue messages
	deaths     []deathRecord // message queues in which commands created dead letters, oldest first
	sealed     bool          // the client has disconnected, so only cleanup commands are accepted
	open       Mergeable     // the last settle command, while later settlements can merge into it
	watched    int           // number of callers waiting on the channel changed
	changed    chan struct{} // closed to wake the waiting callers; nil until one waits
	owner      Owner         // constant once the queue is in use
	held       heldPublishes
	responses  promptness
	pipeline

	bulkAt      time.Time // when it last had much in flight
	lastOther   uint64    // position of the last command that is not a publish
	destination destination
	counted     countPositions
	delayedFor  waits.Reason // why the queue missed its last turn
}

// NewQueue returns a submission queue for a client.
func (p *Proposer) NewQueue() *Queue {
	return &Queue{proposer: p, tenant: p.tenantOf(0), account: &flow.Account{}}
}

// NewSystemQueue returns a submission queue for the broker's own commands. It is exempt from
// throttling and from Options.MaxInFlight.
func (p *Proposer) NewSystemQueue() *Queue {
	return &Queue{proposer: p, tenant: new(tenant)}
}

// ForVhost returns a new system queue whose commands take their turns with those of a vhost.
func (q *Queue) ForVhost(vhost uint64) *Queue {
	other := q.proposer.NewSystemQueue()
	other.SetOwner(Owner{Vhost: vhost})
	return other
}

// NewPriorityQueue returns a system queue whose commands precede all others in an entry.
func (p *Proposer) NewPriorityQueue() *Queue {
	return &Queue{proposer: p, tenant: new(tenant), priority: true}
}

// Account returns the account by which a client is throttled, or nil for the broker's own queues.
func (q *Queue) Account() *flow.Account { return q.account }

// hasCapacity reports whether the queue accepts another command. Options.MaxInFlight does not apply
// to an empty queue, or to a vhost that has little in flight. Nor does it apply to the broker's own
// queue, which nearly always has auto-acks in flight and would otherwise block new consumers.
func (q *Queue) hasCapacity() bool {
	limit := q.proposer.options.MaxInFlight
	return q.bytes < maxQueueBytes && q.unfinished < maxQueueCommands &&
		(q.bytes == 0 || q.account == nil || q.proposer.bytes < limit || q.tenant.bytes < limit/minorShare)
}

// addBytes changes the size of the unfinished commands. The caller holds mu.
func (q *Queue) addBytes(n int) {
	q.bytes += n
	q.tenant.bytes += n
	q.proposer.bytes += n
}

// wake wakes all callers that are waiting for capacity or for commands to finish. The caller holds
// mu.
func (q *Queue) wake() {
	if q.changed != nil {
		close(q.changed)
		q.changed = nil
	}
}

// awaitChange stops delaying queued commands and waits until wake is called or ctx ends. The caller
// holds mu, which is released meanwhile.
func (q *Queue) awaitChange(ctx context.Context) {
	p := q.proposer
	q.watched++
	p.flush()
	if q.changed == nil {
		q.changed = make(chan struct{})
	}
	changed := q.changed
	p.mu.Unlock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
	p.mu.Lock()
	q.watched--
}

// Submit appends commands to the queue in order and takes ownership of them. If wait is set, it
// first blocks until the queue has capacity, and fails if ctx ends or Seal was called. It also
// fails if the feature level is too low for a command or the proposer is closed. After an error,
// nothing was submitted.
func (q *Queue) Submit(ctx context.Context, wait bool, subs ...Submission) error {
	p := q.proposer
	if err := p.checkFeatureLevel(subs); err != nil {
		return err
	}
	if wait {
		q.numberFrom(ctx, subs)
		rewriteFrom(ctx, subs)
	}
	p.mu.Lock()
	for wait && !p.closed && !q.sealed && !q.hasCapacity() {
		q.owner.Waits.Begin(waits.InFlight)
		q.awaitChange(ctx)
		q.owner.Waits.End(waits.InFlight)
		if ctx.Err() != nil {
			p.mu.Unlock()
			return ctx.Err()
		}
	}
	defer p.mu.Unlock()
	switch {
	case p.closed:
		if !wait { // callers that do not wait may ignore the error, so let Queue.Wait report the loss
			n := uint64(len(subs))
			q.sent, q.lost, q.finished = q.sent+n, q.lost+n, q.finished+n
		}
		return NotLeaderError()
	case wait && q.sealed:
		return ErrSealed
	}
	now, awaited := time.Now(), false
	for i := range subs {
		awaited = awaited || subs[i].isAwaited()
		if s := &subs[i]; s.Settlement != nil {
			s.Size, q.open = s.Settlement.Size(), s.Settlement
		} else if _, ok := s.Command.(*fsm.Transaction); ok {
			// Requeues submitted after the transaction must not be merged into a command that
			// precedes it.
			q.open = nil
		}
		q.addBytes(subs[i].Size)
		p.uncut += subs[i].Size
		q.sent++
		q.counted.note(&subs[i], q.sent)
		subs[i].since = now
		p.noteSubmission(q, &subs[i], now)
		if !subs[i].isPublish() {
			q.lastOther = q.sent
		}
		if s := subs[i].Settlement; s == nil || s.Kind() != fsm.Acknowledge {
			q.visible = q.sent
		}
	}
	p.noteLoad(q, now)
	if awaited && q.account != nil { // the broker's own commands are not urgent
		p.noteWait(q, now)
	}
	q.reserve(len(subs))
	q.items = append(q.items, subs...)
	q.peak = max(q.peak, len(q.items))
	q.unfinished += len(subs)
	if !q.active && len(subs) > 0 {
		q.active = true
		p.activate(q)
	}
	p.wakeIfDue()
	return nil
}

// Post submits a command without waiting for capacity or for its result. If the proposer is closed,
// the command is dropped, and Wait reports that.
func (q *Queue) Post(c fsm.Command) { _ = q.Submit(context.Background(), false, NewSubmission(c, nil)) }

// Merge lets the caller extend the queue's last settle command, and reports whether it did. That is
// impossible once the command is in a log entry or a transaction has followed it. The function
// merge runs under the proposer's lock, and reports whether it extended the command and by how many
// bytes.
func (q *Queue) Merge(merge func(open Mergeable) (bytes int, ok bool)) bool {
	p := q.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	if q.open == nil {
		return false
	}
	bytes, ok := merge(q.open)
	q.addBytes(bytes)
	p.uncut += bytes
	return ok
}

// Flush has the queue's waiting commands proposed without waiting for others to share their entry.
func (q *Queue) Flush() {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	if q.active {
		q.proposer.flush()
	}
}

// Expedite is like Flush, for commands that a client with little in flight waits for. It also keeps
// the next entries short.
func (q *Queue) Expedite() {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	q.proposer.noteWait(q, time.Now())
	if q.active {
		q.proposer.flush()
	}
}

// reserve makes room in items for n more commands. It reuses the space of commands that are already
// in log entries, so that a queue that never runs empty uses memory only for its waiting commands.
// Otherwise it doubles the space, because all clients wait for each copy. The caller holds mu.
func (q *Queue) reserve(n int) {
	waiting := q.items[q.head:]
	switch {
	case len(q.items)+n <= cap(q.items):
	case q.head < len(waiting):
		q.items, q.head = append(make([]Submission, 0, 2*len(waiting)+n), waiting...), 0
	default:
		copy(q.items, waiting)
		clear(q.items[len(waiting):])
		q.items, q.head = q.items[:len(waiting)], 0
	}
}

// spareCommands is the capacity that a queue in use may always keep.
const spareCommands = 64

// Trim releases the capacity that a past burst left behind. Call it periodically: a Submission is
// far larger than a small encoded command, so each connection could otherwise keep megabytes.
func (q *Queue) Trim() {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	if !q.active && (q.peak == 0 || cap(q.items) > 4*max(q.peak, spareCommands)) {
		q.items = nil
	}
	q.peak = len(q.items)
}

// ErrSealed is the error for requests that are still running when their client disconnects.
var ErrSealed = errors.New("the client has disconnected")

// Seal rejects the further requests of a disconnected client: Submit fails from now on if its wait
// argument is set. Cleanup commands, which are submitted without waiting, are still accepted.
func (q *Queue) Seal() {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	q.sealed = true
	q.wake()
}

// Position returns the number of commands submitted so far, for use with WaitFor.
func (q *Queue) Position() uint64 {
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	return q.sent
}

// WaitVisible waits until the messages published, rejected or requeued so far have taken effect.
// Unlike Wait, it does not wait for trailing acknowledgements.
func (q *Queue) WaitVisible(ctx context.Context) error {
	q.proposer.mu.Lock()
	target := q.visible
	q.proposer.mu.Unlock()
	return q.WaitFor(ctx, target)
}

// Wait waits until all commands submitted so far have finished. It fails with LeadershipLost if the
// leadership ended before they were applied.
func (q *Queue) Wait(ctx context.Context) error { return q.WaitFor(ctx, q.Position()) }

// WaitFor is like Wait, but only for the commands up to a Position.
func (q *Queue) WaitFor(ctx context.Context, target uint64) error {
	p := q.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	for q.finished < target && ctx.Err() == nil {
		q.awaitChange(ctx)
	}
	if target > q.sent-q.lost {
		return &failure.Error{Code: LeadershipLost, Message: leadershipLostText}
	}
	return ctx.Err()
}

// Check refuses a command with a value that the log cannot encode.
func (q *Queue) Check(c fsm.Command) error {
	if err := fsm.Check(c); err != nil {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a value in the request is out of range: %v", err)
	}
	return nil
}

// Barrier writes an empty command and waits for it. When it returns nil, all earlier commands of
// the queue, and all earlier entries of the log, are applied.
func (q *Queue) Barrier(ctx context.Context) error {
	_, err := q.Call(ctx, fsm.MemberBoots{})
	return err
}

// Call checks and submits one command and waits for its result. A failed result is also returned as
// an error.
func (q *Queue) Call(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if err := q.Check(c); err != nil {
		return fsm.Result{}, err
	}
	switch c.(type) {
	case fsm.PutQueue, fsm.PutExchange:
		return q.declare(ctx, c)
	}
	return q.CallSubmission(ctx, NewSubmission(c, nil))
}

// CallSubmission submits s and waits for its result. It replaces s.Done.
func (q *Queue) CallSubmission(ctx context.Context, s Submission) (fsm.Result, error) {
	done := make(chan fsm.Result, 1)
	s.Done = CompleterFunc(func(r fsm.Result) { done <- r })
	if err := q.Submit(ctx, true, s); err != nil {
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, failure.Of(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}

// partBytes is the size of the parts in which a large body is written to the log.
const partBytes = 256 << 10

// SendParts submits p's body in parts and changes p to refer to the upload instead. The caller then
// submits the command that carries p. SendParts blocks while the queue is full.
func (q *Queue) SendParts(ctx context.Context, p *fsm.Publish, session fsm.Session, upload uint64) error {
	body := p.Body
	p.Session, p.Upload, p.Body = session, upload, nil
	for at := 0; at < len(body); at += partBytes {
		part := fsm.BodyPart{Session: session, Upload: upload, Offset: uint64(at),
			Total: uint64(len(body)), Bytes: body[at:min(at+partBytes, len(body))]}
		if err := q.Submit(ctx, true, Submission{Command: &part, Size: fsm.Size(&part)}); err != nil {
			return err
		}
	}
	return nil
}

// checkFeatureLevel refuses submissions that the cluster's feature level does not allow. A
// raise of the level may depend on the one just before it.
func (p *Proposer) checkFeatureLevel(subs []Submission) error {
	for i := range subs {
		if c := subs[i].Command; c != nil {
			if r, ok := c.(fsm.RaiseFeatureLevel); ok && i > 0 && subs[i-1].Command == (fsm.RaiseFeatureLevel{Level: r.Level - 1}) {
				continue
			}
			if err := failure.Of(p.options.Machine.CheckFeatureLevel(c)); err != nil {
				return err
			}
		}
	}
	return nil
}
