package broker

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/redrive"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/fsm"
)

// Limits on one call of Session.Move and on the commands that it submits.
const (
	maxStepMoves     = 2000 // messages handled per call
	maxStepTime      = time.Second
	maxMoveMessages  = 256
	maxMoveBytes     = 64 << 10 // approximate size of a command, not counting its first message
	maxMoveWork      = 8192     // queued copies after which a command takes no further message
	operatorUpload   = 1 << 63  // bit set in a move's upload numbers to keep them distinct from a client's
	deleteEntryBytes = 8192     // maximum size of a command that deletes maxMoveMessages
)

// Target is the kind of destination of a Move.
type Target uint8

// The targets of a Move, numbered as in the native protocol.
const (
	TargetQueue         Target = 0 // the queue Move.To
	TargetExchange      Target = 1 // the exchange Move.To, with routing key Move.Key
	TargetFirstQueue    Target = 2 // the queue in which the message was first dead-lettered
	TargetFirstExchange Target = 3 // the exchange and routing key that led to that queue
	TargetNowhere       Target = 4 // delete the messages
	// TargetCorruptNowhere deletes only the messages that no node can read, also from a stream. An
	// empty Move.Queue selects the whole vhost. Move.From and Move.Upto must be 0 in the first step.
	TargetCorruptNowhere Target = 5
)

// Move is a request to move or delete messages of a queue.
type Move struct {
	Queue   string
	Filter  Filter
	Target  Target
	To, Key string
	Restore bool   // restore a dead letter's original exchange and routing key
	From    uint64 // first sequence to consider; 0 for the first message
	Upto    uint64 // last sequence to consider; 0 for the last message
	Limit   uint64 // maximum number of messages to move; 0 for no limit
	DryRun  bool   // count the messages without moving them
}

// Moved is the result of one step of a Move. Matched messages that are not counted in Moved, Held
// or Kept had already left the queue.
type Moved struct {
	Matched uint64 // messages that matched the filter
	Moved   uint64 // messages moved, or that a dry run would move
	Held    uint64 // messages skipped because they are unacknowledged
	Kept    uint64 // messages skipped because they would reach no queue, or are corrupt
	Reason  string // why the first message counted in Kept was skipped
	Next    uint64 // Move.From for the next step; 0 when the move is complete
	Upto    uint64 // Move.Upto for the next step
}

// Move performs one bounded step of a move. The caller repeats it with the returned Next and Upto
// until Next is 0.
//
// Each message leaves its queue and enters its destination in the same log entry, so it is never
// lost or duplicated and a step can safely be repeated. Unacknowledged messages and those that
// would reach no queue stay where they are. Messages keep their order, but their delivery count and
// TTL start afresh.
func (s *Session) Move(ctx context.Context, m Move) (*Moved, error) {
	moved, err := s.move(ctx, m)
	if !m.DryRun && (err != nil || moved.Moved > 0) {
		s.auditMove(&m, moved, err)
	}
	return moved, err
}

func (s *Session) move(ctx context.Context, m Move) (*Moved, error) {
	if m.Target == TargetCorruptNowhere {
		return s.deleteCorrupt(ctx, m)
	}
	if err := s.permitMove(&m); err != nil {
		return nil, err
	}
	if err := m.check(); err != nil {
		return nil, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	info, d, err := s.findQueue(ctx, m.Queue)
	if err != nil {
		return nil, err
	}
	if d.IsStream() {
		return nil, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - queue '%s' in vhost '%s' is a stream, from "+
			"which only retention removes messages", info.Name, info.Vhost)
	}
	mv := &moveStep{Move: m, session: s, dispatcher: d, number: info.Number,
		targets: map[string]uint64{}, tracer: redrive.NewTracer(s.machine, s.Vhost.Number),
		deadline: time.Now().Add(maxStepTime)}
	if err := mv.resolveTarget(info); err != nil {
		return nil, err
	}
	if err := mv.dispatcher.Flush(ctx); err != nil { // waiting consumers are served first
		return nil, err
	}
	mv.out.Next, mv.out.Upto = max(m.From, 1), m.Upto
	if m.Upto == 0 {
		mv.out.Upto = info.Next - 1
	}
	return &mv.out, mv.run(ctx)
}

func (m *Move) check() error {
	if m.Target > TargetNowhere {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - invalid move target %d; use a queue (0), an exchange (1), the "+
				"original queue (2), the original exchange (3) or nowhere (4)", m.Target)
	}
	if len(m.Key) > fsm.MaxNameBytes {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a routing key of %d bytes is longer than %d", len(m.Key), fsm.MaxNameBytes)
	}
	return browse.Check(&m.Filter)
}

// moveStep is the state of one step of a Move.
type moveStep struct {
	Move
	session    *Session
	dispatcher *dispatch.Dispatcher
	number     uint64
	targets    map[string]uint64 // queue numbers by name; 0 if the queue is unavailable
	tracer     *redrive.Tracer
	deadline   time.Time
	out        Moved
}

// resolveTarget looks up the target and fails if it cannot receive the messages.
func (m *moveStep) resolveTarget(from fsm.QueueInfo) error {
	s := m.session
	switch m.Target {
	case TargetQueue:
		to, err := s.queue(m.To)
		if err != nil {
			return err
		}
		if to.Number == from.Number {
			return errorf(fsm.PreconditionFailed,
				"PRECONDITION_FAILED - queue '%s' in vhost '%s' is both the source and the target", m.To, s.Vhost.Name)
		}
		m.targets[m.To] = to.Number
	case TargetExchange:
		e, ok := s.machine.Exchange(s.Vhost.Number, m.To)
		if !ok {
			return errorf(fsm.NotFound, "NOT_FOUND - no exchange '%s' in vhost '%s'", m.To, s.Vhost.Name)
		}
		if e.Internal {
			return errorf(fsm.AccessRefused,
				"ACCESS_REFUSED - cannot publish to internal exchange '%s' in vhost '%s'", m.To, s.Vhost.Name)
		}
	}
	return nil
}

// run reads messages and moves the matching ones until a limit of the step is reached or none are
// left.
func (m *moveStep) run(ctx context.Context) error {
	for scanned, bytes, handled := 0, 0, 0; scanned < maxScanned && bytes < maxScannedBytes && handled < maxStepMoves && time.Now().Before(m.deadline); {
		if !m.DryRun && m.Target != TargetNowhere {
			if err := m.session.admission.WaitForCapacity(ctx); err != nil {
				// A move uses as much disk space as a publish.
				return err
			}
		}
		batch, err := m.session.leadership.reader.Read(ctx, *m.dispatcher.Queue(),
			m.out.Next, m.out.Upto, maxMoveMessages)
		if err != nil {
			return err
		}
		kept, next := m.withCorrupt(batch), batch.Next
		var matched []fsm.Kept
		for i := range kept {
			scanned, bytes = scanned+1, bytes+len(kept[i].Body)
			if !kept[i].Dying && browse.Matches(&m.Filter, &kept[i].Message) {
				if matched = append(matched, kept[i]); m.Limit > 0 && m.out.Moved+uint64(len(matched)) >= m.Limit {
					next = kept[i].Sequence + 1
					break
				}
			}
		}
		if matched, err = m.handleCorrupt(ctx, matched, batch.Corrupt, next); err == nil {
			err = m.moveMatched(ctx, matched)
		}
		m.session.leadership.reader.Release(batch.Reserved)
		if err != nil {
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
func (m *moveStep) moveMatched(ctx context.Context, matched []fsm.Kept) error {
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
	inFlight := 0
	for len(matched) > 0 {
		n, size, work := 0, 0, int64(0)
		c := &fsm.Move{Queue: m.number}
		for ; n < len(matched) && work < maxMoveWork &&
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
			c.Messages = append(c.Messages, moved)
			size += sweep.MessageOverhead + fsm.Size(&moved.Message)
			work += cost.Work
		}
		matched = matched[n:]
		if len(c.Messages) == 0 {
			continue
		}
		if err := m.submit(ctx, c, func(o outcome) { outcomes <- o }); err != nil {
			return err
		}
		inFlight++
	}
	for ; inFlight > 0; inFlight-- {
		select {
		case o := <-outcomes:
			if err := m.tally(o); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (m *moveStep) cost(moved fsm.Moved) fsm.Cost {
	costs := m.session.machine.Estimator(0)
	defer costs.Close()
	return costs.Of(&fsm.Move{Queue: m.number, Messages: []fsm.Moved{moved}})
}

// outcome is the result of one command of a move, with the number of unacknowledged messages that
// it skipped.
type outcome struct {
	unacked int
	result  fsm.Result
}

func (m *moveStep) tally(o outcome) error {
	m.out.Held += uint64(o.unacked)
	if err := resultError(o.result); err != nil {
		return err
	}
	m.out.Moved += o.result.Messages
	for _, part := range o.result.Parts {
		if part.Code != fsm.OK {
			m.keep(1, part.Message)
		}
	}
	return nil
}

func (m *moveStep) keep(n uint64, reason string) {
	if m.out.Kept += n; m.out.Reason == "" {
		m.out.Reason = reason
	}
}

// count tallies the messages of a dry run.
func (m *moveStep) count(matched []fsm.Kept) {
	unacked := m.dispatcher.AreUnacked(sequencesOf(matched))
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
func (m *moveStep) predictRefusal(k *fsm.Kept) string {
	moved, reason := m.destination(k)
	if reason != "" || moved.To != 0 {
		return reason
	}
	if r := m.cost(moved).Refusal; r.Code != fsm.OK {
		return r.Message
	}
	moved.Message.Vhost = m.session.Vhost.Number
	return m.session.machine.CheckMoveRoute(&moved.Message).Message
}

// destination returns the moved form of a message, or the reason why it cannot be moved.
func (m *moveStep) destination(k *fsm.Kept) (moved fsm.Moved, reason string) {
	p := &moved.Message
	moved.Sequence = k.Sequence
	*p = fsm.Publish{Exchange: k.Exchange, RoutingKey: k.RoutingKey, Properties: k.Properties, Body: k.Body}
	first, dead := redrive.FirstDeath(k.Properties)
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
		if !dead {
			return moved, "NOT_FOUND - a message has no x-first-death-queue header, so its origin is unknown"
		}
		if moved.To = m.queueNumber(first.Queue); moved.To == 0 {
			return moved, "NOT_FOUND - no queue '" + first.Queue + "' in vhost '" + m.session.Vhost.Name + "'"
		}
		if moved.To == m.number {
			return moved, "PRECONDITION_FAILED - a message is already in its original queue '" + first.Queue + "'"
		}
	case TargetFirstExchange:
		if !dead {
			return moved, "NOT_FOUND - a message has no x-first-death-queue header, so its origin is unknown"
		}
		p.Exchange, p.RoutingKey, p.Properties = first.Exchange, first.KeyOr(k.RoutingKey), fsm.StripBCC(p.Properties)
		var copied bool
		if key, copied = m.tracer.CopyKey(*p, &first); !copied {
			key = p.RoutingKey
		} else if moved.To = m.queueNumber(first.Queue); moved.To == 0 || moved.To == m.number {
			return moved, "PRECONDITION_FAILED - a copy cannot return to its original queue '" + first.Queue + "'"
		}
	}
	if m.Target == TargetExchange || m.Target == TargetFirstExchange {
		if err := m.session.permit.Routing(p.Exchange, key, p.Properties); err != nil {
			return moved, err.Error()
		}
	}
	return moved, ""
}

// queueNumber returns the number of the named queue, or 0 if it does not exist or is exclusive to
// another session.
func (m *moveStep) queueNumber(name string) uint64 {
	number, known := m.targets[name]
	if !known {
		if q, err := m.session.queue(name); err == nil {
			number = q.Number
		}
		m.targets[name] = number
	}
	return number
}

// submit submits one Move command, uploading a large body first. Messages that are unacknowledged
// when the entry is cut are left out.
func (m *moveStep) submit(ctx context.Context, c *fsm.Move, done func(outcome)) error {
	s := m.session
	upload := uint64(0)
	if p := &c.Messages[0].Message; len(p.Body) > fsm.MaxInlineBody {
		// A message this large is alone in its command.
		if err := s.uploadStored(ctx, p); err != nil {
			return err
		}
		upload = p.Upload
		defer s.uploads.Finish(upload)
	}
	unacked := 0
	return m.dispatcher.SubmitFrozen(ctx, s.submissions, fsm.Size(c), func(runs []fsm.Run) fsm.Command {
		c.Messages = slices.DeleteFunc(c.Messages, func(x fsm.Moved) bool {
			if !inRuns(runs, x.Sequence) {
				return false
			}
			unacked++
			return true
		})
		if len(c.Messages) == 0 && upload != 0 {
			return &fsm.DropUpload{Session: s.ID, Upload: upload}
		}
		return c
	}, func(r fsm.Result) { done(outcome{unacked, r}) })
}

// remove deletes the messages that are not unacknowledged. corrupt selects fsm.DeleteCorrupt.
func (m *moveStep) remove(ctx context.Context, sequences []uint64, corrupt bool) error {
	unacked := 0
	done := make(chan outcome, 1)
	if err := m.dispatcher.SubmitFrozen(ctx, m.session.submissions, deleteEntryBytes, func(runs []fsm.Run) fsm.Command {
		free := slices.DeleteFunc(sequences, func(q uint64) bool { return inRuns(runs, q) })
		unacked = len(sequences) - len(free)
		if corrupt {
			return &fsm.DeleteCorrupt{Queue: m.number, Runs: dispatch.ToRuns(free)}
		}
		return &fsm.DeleteMessages{Queue: m.number, Runs: dispatch.ToRuns(free)}
	}, func(r fsm.Result) {
		m.dispatcher.DropClaims(int(r.Routed))
		done <- outcome{unacked, r}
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

// permitMove requires what consuming the messages and publishing them again would. The exchanges
// that dead letters return to are checked for each message.
func (s *Session) permitMove(m *Move) error {
	if err := s.permit.Queue(auth.Read, m.Queue); err != nil {
		return err
	}
	switch m.Target {
	case TargetQueue, TargetFirstQueue:
		return s.permit.Exchange(auth.Write, "")
	case TargetExchange:
		return s.permit.Routing(m.To, m.Key, nil)
	}
	return nil
}

// auditMove logs one step of a move. moved is nil if the step failed before it began.
func (s *Session) auditMove(m *Move, moved *Moved, err error) {
	action, count := "messages.move", uint64(0)
	switch m.Target {
	case TargetFirstQueue, TargetFirstExchange:
		action = "messages.redrive"
	case TargetNowhere, TargetCorruptNowhere:
		action = "messages.delete"
	}
	if moved != nil {
		count = moved.Moved
	}
	s.permit.Audit(action, &err, slog.String("vhost", s.Vhost.Name), slog.String("name", m.Queue),
		slog.String("to", m.To), slog.Uint64("messages", count))
}
