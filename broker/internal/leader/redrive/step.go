package redrive

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// Limits on one Step and on the commands that it submits.
const (
	maxStepMoves     = 2000 // messages handled per step
	maxStepTime      = time.Second
	maxMoveMessages  = 256
	maxMoveBytes     = 64 << 10 // approximate size of a command, not counting its first message
	maxMoveWork      = 8192     // queued copies after which a command takes no further message
	deleteEntryBytes = 8192     // maximum size of a command that deletes maxMoveMessages
)

// Step is one bounded step of a Move, on behalf of a session.
type Step struct {
	Move
	Session     fsm.Session
	Machine     *fsm.Machine
	Reader      *browse.Reader
	Submissions *proposer.Queue
	Permit      *permit.Checker // also gives the vhost
	Admission   *flow.Admission

	Barrier func(context.Context) error // waits until Machine has everything that was confirmed
	// FindSource and FindTarget fail if the queue is missing, or exclusive to another session.
	FindSource   func(ctx context.Context, name string) (fsm.QueueInfo, *dispatch.Dispatcher, error)
	FindTarget   func(name string) (fsm.QueueInfo, error)
	FindTrash    func(ctx context.Context, id uint64) (fsm.TrashEntry, error) // checks that the user may read it
	DispatcherOf func(queue uint64) *dispatch.Dispatcher
	// Upload replaces a large body with an upload. FinishUpload follows the message's submission.
	Upload       func(context.Context, *fsm.Publish) error
	FinishUpload func(uploads ...uint64)

	dispatcher *dispatch.Dispatcher // nil for messages that cannot be unacknowledged
	number     uint64
	targets    map[string]uint64 // queue numbers by name; 0 if the queue is unavailable
	full       map[route]string  // the refusals of full destinations
	tracer     tracer
	deadline   time.Time
	out        Moved
}

// Run performs and audits the step. Call it once.
func (m *Step) Run(ctx context.Context) (*Moved, error) {
	moved, err := m.perform(ctx)
	if !m.DryRun && (err != nil || moved.Moved > 0) {
		m.audit(moved, err)
	}
	return moved, err
}

func (m *Step) perform(ctx context.Context) (*Moved, error) {
	if m.Trash != 0 {
		return m.restoreTrash(ctx)
	}
	if m.Delayed || m.Scheduled {
		return m.moveWaiting(ctx)
	}
	if m.Target == TargetCorruptNowhere {
		return m.deleteCorrupt(ctx)
	}
	if err := m.permitMove(); err != nil {
		return nil, err
	}
	if err := m.check(); err != nil {
		return nil, err
	}
	if err := m.Barrier(ctx); err != nil {
		return nil, err
	}
	info, d, err := m.FindSource(ctx, m.Queue)
	if err != nil {
		return nil, err
	}
	if d.IsStream() {
		return nil, failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - queue '%s' in vhost '%s' is a stream, from "+
			"which only retention removes messages", info.Name, info.Vhost)
	}
	m.dispatcher, m.number, m.targets = d, info.Number, map[string]uint64{}
	m.tracer = tracer{machine: m.Machine, vhost: m.Permit.Vhost.Number, boundKeys: map[string][]string{}}
	m.full = map[route]string{}
	m.deadline = time.Now().Add(maxStepTime)
	if err := m.resolveTarget(info); err != nil {
		return nil, err
	}
	if err := m.dispatcher.Flush(ctx); err != nil { // waiting consumers are served first
		return nil, err
	}
	m.out.Next, m.out.Upto, m.out.Scheduled = max(m.From, 1), m.Upto, info.Scheduled
	if m.Upto == 0 {
		m.out.Upto = info.Next - 1
	}
	err = m.scan(ctx)
	if len(m.full) > 0 && (m.Target == TargetQueue || m.Target == TargetExchange) { // all messages have that route
		m.out.Next = 0
	}
	return &m.out, err
}

// resolveTarget looks up the target and fails if it cannot receive the messages.
func (m *Step) resolveTarget(from fsm.QueueInfo) error {
	switch m.Target {
	case TargetQueue:
		to, err := m.FindTarget(m.To)
		if err != nil {
			return err
		}
		if to.Number == from.Number {
			return failure.Errorf(fsm.PreconditionFailed,
				"PRECONDITION_FAILED - queue '%s' in vhost '%s' is both the source and the target", m.To, m.Permit.Vhost.Name)
		}
		m.targets[m.To] = to.Number
	case TargetExchange:
		e, ok := m.Machine.Exchange(m.Permit.Vhost.Number, m.To)
		if !ok {
			return failure.Errorf(fsm.NotFound, "NOT_FOUND - no exchange '%s' in vhost '%s'", m.To, m.Permit.Vhost.Name)
		}
		if e.Internal {
			return failure.Errorf(fsm.AccessRefused,
				"ACCESS_REFUSED - cannot publish to internal exchange '%s' in vhost '%s'", m.To, m.Permit.Vhost.Name)
		}
	}
	return nil
}

// scan reads messages and moves the matching ones until a limit of the step is reached or none are
// left.
func (m *Step) scan(ctx context.Context) error {
	for scanned, bytes, handled := 0, 0, 0; scanned < browse.MaxScanned && bytes < browse.MaxScannedBytes &&
		handled < maxStepMoves && time.Now().Before(m.deadline); {
		if !m.DryRun && m.Target != TargetNowhere {
			if err := m.Admission.WaitForCapacity(ctx); err != nil {
				// A move uses as much disk space as a publish.
				return err
			}
		}
		batch, err := m.Reader.Read(ctx, *m.dispatcher.Queue(),
			m.out.Next, m.out.Upto, maxMoveMessages)
		if err != nil {
			return err
		}
		kept, next := m.withCorrupt(batch), batch.Next
		var matched []fsm.Kept
		for i := range kept {
			scanned, bytes = scanned+1, bytes+len(kept[i].Body)
			if !browse.Matches(&m.Filter, &kept[i].Message) {
				continue
			}
			if kept[i].Dying {
				m.out.Matched++
				m.keep(1, "they wait for a queue that accepts them as dead letters")
			} else if matched = append(matched, kept[i]); m.Limit > 0 && m.out.Moved+uint64(len(matched)) >= m.Limit {
				next = kept[i].Sequence + 1
				break
			}
		}
		if matched, err = m.handleCorrupt(ctx, matched, batch.Corrupt, next); err == nil {
			err = m.moveMatched(ctx, matched)
		}
		m.Reader.Release(batch.Reserved)
		if err = cmp.Or(err, m.Permit.Undecided()); err != nil {
			return err
		}
		handled += len(matched)
		if m.out.Next = next; next == 0 || next > m.out.Upto || m.Limit > 0 && m.out.Moved >= m.Limit {
			m.out.Next = 0
			return nil
		}
	}
	return nil
}

// moveMatched moves messages in commands of bounded size and waits for all results.
func (m *Step) moveMatched(ctx context.Context, matched []fsm.Kept) error {
	m.out.Matched += uint64(len(matched))
	switch {
	case len(matched) == 0:
		return nil
	case m.DryRun:
		m.count(matched)
		return nil
	case m.Target == TargetNowhere:
		return m.remove(ctx, sequencesOf(matched), false)
	}
	outcomes := make(chan outcome, len(matched))
	for inFlight := 0; len(matched) > 0; {
		c, n, limited := m.nextCommand(matched)
		matched = matched[n:]
		if len(c.Messages) > 0 {
			if err := m.submit(ctx, c, func(o outcome) { outcomes <- o }); err != nil {
				return err
			}
			inFlight++
		}
		// The next command depends on whether this one has reached a limit.
		for ; inFlight > 0 && (limited || len(matched) == 0); inFlight-- {
			select {
			case o := <-outcomes:
				if err := m.tally(o); err != nil {
					return err
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// nextCommand builds a command from the first n messages, and reports whether a limit may stop it.
// Below the feature level at which apply checks all limits, only the check here prevents eviction,
// so the command ends with its first message for a limited destination.
func (m *Step) nextCommand(matched []fsm.Kept) (c *fsm.Move, n int, limited bool) {
	c = &fsm.Move{Queue: m.number, WithinLimits: !m.Evict}
	if m.Machine.CheckFeatureLevel(c).Code != fsm.OK {
		c.WithinLimits = false
	}
	for size, work := 0, int64(0); n < len(matched) && work < maxMoveWork && (c.WithinLimits || !limited) &&
		(len(c.Messages) == 0 || size < maxMoveBytes && len(matched[n].Body) < maxMoveBytes); n++ {
		moved, reason := m.destination(&matched[n])
		if reason != "" {
			m.keep(1, reason)
			continue
		}
		cost := m.cost(moved)
		if cost.Refusal.Code != fsm.OK {
			m.keep(1, cost.Refusal.Message)
			continue
		}
		hasLimit, reason := m.checkLimits(&moved)
		if reason != "" {
			m.keep(1, reason)
			continue
		}
		c.Messages, limited = append(c.Messages, moved), limited || hasLimit
		size += sweep.MessageOverhead + fsm.Size(&moved.Message)
		work += cost.Work
	}
	return c, n, limited
}

func (m *Step) cost(moved fsm.Moved) fsm.Cost {
	costs := m.Machine.Estimator(0)
	defer costs.Close()
	return costs.Of(&fsm.Move{Queue: m.number, Messages: []fsm.Moved{moved}})
}

// outcome is the result of one command of a move, with the number of unacknowledged messages that
// it skipped.
type outcome struct {
	unacked int
	result  fsm.Result
	moved   []fsm.Moved // one for each of result.Parts
}

func (m *Step) tally(o outcome) error {
	m.out.Held += uint64(o.unacked)
	if err := failure.Of(o.result); err != nil {
		return err
	}
	m.out.Moved += o.result.Messages
	for i, part := range o.result.Parts {
		if part.Code != fsm.OK {
			m.keep(1, part.Message)
			m.noteFull(&o.moved[i], part)
		}
	}
	return nil
}

func (m *Step) keep(n uint64, reason string) {
	m.out.Kept += n
	if m.out.Reason == "" || strings.HasPrefix(reason, "QUEUE_FULL") {
		m.out.Reason = reason
	}
}

// count tallies the messages of a dry run.
func (m *Step) count(matched []fsm.Kept) {
	unacked := make([]bool, len(matched))
	if m.dispatcher != nil {
		unacked = m.dispatcher.AreUnacked(sequencesOf(matched))
	}
	for i := range matched {
		if unacked[i] {
			m.out.Held++
			continue
		}
		if m.Target != TargetNowhere {
			if reason := m.predictRefusal(&matched[i]); reason != "" {
				m.keep(1, reason)
				continue
			}
		}
		m.out.Moved++
	}
}

// predictRefusal returns the reason why a message would reach no queue, or "".
func (m *Step) predictRefusal(k *fsm.Kept) string {
	moved, reason := m.destination(k)
	if reason != "" || moved.To != 0 {
		return reason
	}
	if r := m.cost(moved).Refusal; r.Code != fsm.OK {
		return r.Message
	}
	moved.Message.Vhost = m.Permit.Vhost.Number
	return m.Machine.CheckMoveRoute(&moved.Message).Message
}

// destination returns the moved form of a message, or the reason why it cannot be moved.
func (m *Step) destination(k *fsm.Kept) (moved fsm.Moved, reason string) {
	p := &moved.Message
	moved.Sequence = k.Sequence
	*p = fsm.Publish{Exchange: k.Exchange, RoutingKey: k.RoutingKey, Properties: k.Properties, Body: k.Body}
	first, dead := FirstDeath(k.Properties)
	if !dead && (m.Target == TargetFirstQueue || m.Target == TargetFirstExchange) {
		return moved, "NOT_FOUND - a message has no x-first-death-queue header, so its origin is unknown"
	}
	if dead && m.Restore {
		p.Exchange, p.RoutingKey = first.Exchange, first.KeyOr(k.RoutingKey)
	}
	key := m.Key // for the permission check
	switch m.Target {
	case TargetQueue:
		moved.To = m.targets[m.To]
	case TargetExchange:
		p.Exchange, p.RoutingKey, p.Properties = m.To, m.Key, fsm.StripBCC(p.Properties)
	case TargetFirstQueue:
		if moved.To = m.queueNumber(first.Queue); moved.To == 0 {
			return moved, "NOT_FOUND - no queue '" + first.Queue + "' in vhost '" + m.Permit.Vhost.Name + "'"
		}
		if moved.To == m.number {
			return moved, "PRECONDITION_FAILED - a message is already in its original queue '" + first.Queue + "'"
		}
	case TargetFirstExchange:
		p.Exchange, p.RoutingKey, p.Properties = first.Exchange, first.KeyOr(k.RoutingKey), fsm.StripBCC(p.Properties)
		var copied bool
		if key, copied = m.tracer.copyKey(*p, &first); !copied {
			key = p.RoutingKey
		} else if moved.To = m.queueNumber(first.Queue); moved.To == 0 || moved.To == m.number {
			return moved, "PRECONDITION_FAILED - a copy cannot return to its original queue '" + first.Queue + "'"
		}
	}
	if m.Target == TargetExchange || m.Target == TargetFirstExchange {
		if err := m.Permit.Routing(p.Exchange, key, p.Properties); err != nil {
			return moved, err.Error()
		}
	}
	return moved, ""
}

// queueNumber returns the number of the named queue, or 0 if it does not exist or is exclusive to
// another session.
func (m *Step) queueNumber(name string) uint64 {
	number, known := m.targets[name]
	if !known {
		if q, err := m.FindTarget(name); err == nil {
			number = q.Number
		}
		m.targets[name] = number
	}
	return number
}

// submit submits one Move command, uploading a large body first. Messages that are unacknowledged
// when the entry is cut are left out.
func (m *Step) submit(ctx context.Context, c *fsm.Move, done func(outcome)) error {
	upload := uint64(0)
	if p := &c.Messages[0].Message; len(p.Body) > fsm.MaxInlineBody {
		// A message this large is alone in its command.
		if err := m.Upload(ctx, p); err != nil {
			return err
		}
		upload = p.Upload
		defer m.FinishUpload(upload)
	}
	unacked := 0
	return m.submitFrozen(ctx, fsm.Size(c), func(runs []fsm.Run) fsm.Command {
		c.Messages = slices.DeleteFunc(c.Messages, func(x fsm.Moved) bool {
			if !inRuns(runs, x.Sequence) {
				return false
			}
			unacked++
			return true
		})
		if len(c.Messages) == 0 && upload != 0 {
			return &fsm.DropUpload{Session: m.Session, Upload: upload}
		}
		return c
	}, func(r fsm.Result) { done(outcome{unacked, r, c.Messages}) })
}

// submitFrozen is Dispatcher.SubmitFrozen, also for messages without a dispatcher.
func (m *Step) submitFrozen(ctx context.Context, size int, command func(unacked []fsm.Run) fsm.Command, done func(fsm.Result)) error {
	if m.dispatcher == nil {
		return m.Submissions.Submit(ctx, true, proposer.NewSubmission(command(nil), proposer.CompleterFunc(done)))
	}
	return m.dispatcher.SubmitFrozen(ctx, m.Submissions, size, command, done)
}

// remove deletes the messages that are not unacknowledged. corrupt selects fsm.DeleteCorrupt.
func (m *Step) remove(ctx context.Context, sequences []uint64, corrupt bool) error {
	unacked := 0
	done := make(chan outcome, 1)
	if err := m.submitFrozen(ctx, deleteEntryBytes, func(runs []fsm.Run) fsm.Command {
		free := slices.DeleteFunc(sequences, func(q uint64) bool { return inRuns(runs, q) })
		unacked = len(sequences) - len(free)
		if corrupt {
			return &fsm.DeleteCorrupt{Queue: m.number, Runs: dispatch.ToRuns(free)}
		}
		if m.Restorable && m.Machine.FeatureLevel() >= fsm.LevelFullTrash {
			return &fsm.TrashMessages{Queue: m.number, Runs: dispatch.ToRuns(free)}
		}
		return &fsm.DeleteMessages{Queue: m.number, Runs: dispatch.ToRuns(free)}
	}, func(r fsm.Result) {
		if r.Routed > 0 {
			m.dispatcher.DropClaims(int(r.Routed))
		}
		done <- outcome{unacked: unacked, result: r}
	}); err != nil {
		return err
	}
	select {
	case o := <-done:
		return m.tally(o)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// inRuns reports whether runs, which are ascending and disjoint, contain a sequence.
func inRuns(runs []fsm.Run, sequence uint64) bool {
	_, found := slices.BinarySearchFunc(runs, sequence, func(r fsm.Run, q uint64) int {
		switch {
		case r.To < q:
			return -1
		case r.From > q:
			return 1
		}
		return 0
	})
	return found
}

func sequencesOf(messages []fsm.Kept) []uint64 {
	sequences := make([]uint64, len(messages))
	for i := range messages {
		sequences[i] = messages[i].Sequence
	}
	return sequences
}
