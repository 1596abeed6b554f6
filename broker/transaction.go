package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Held is a set of deliveries that were settled in an uncommitted transaction. Their tags are no
// longer outstanding, but they still count against the prefetch limits. The set can be passed once
// to Channel.Commit or Channel.PutBack. If the channel closes first, the deliveries are requeued.
type Held struct {
	deliveries unacked.Set
	owner      *Channel // nil once committed, put back or requeued; guarded by the channel's mu
	from       *Channel // the first owner, if any channel of its session may commit the set; otherwise nil
}

// Take removes deliveries from the outstanding ones for a transaction, selecting them as SettleTag
// does. It takes effect immediately, so settling the same tag again fails.
func (ch *Channel) Take(tag uint64, multiple bool) (*Held, error) {
	h := new(Held)
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if err := ch.take(tag, multiple, &h.deliveries); err != nil {
		return nil, err
	}
	ch.addHeld(h)
	return h, nil
}

// addHeld makes the channel the owner of a set of deliveries. The caller holds mu.
func (ch *Channel) addHeld(h *Held) {
	if ch.uncommitted == nil {
		ch.uncommitted = map[*Held]struct{}{}
	}
	h.owner, ch.uncommitted[h] = ch, struct{}{}
}

// Empty reports whether the set contains no deliveries.
func (h *Held) Empty() bool { return h.deliveries.Len() == 0 }

// PutBack makes deliveries that Take removed outstanding again under their original tags. It
// ignores sets that were already committed, put back or requeued.
func (ch *Channel) PutBack(held ...*Held) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	var all []unacked.Delivery
	for _, h := range held {
		if !ch.consumeHeld(h) {
			continue
		}
		for i := range h.deliveries.Groups {
			all = append(all, h.deliveries.Groups[i].Deliveries...)
		}
	}
	if len(all) > 0 {
		ch.unacked.PutBack(all)
	}
}

// consumeHeld detaches a set of deliveries from the channel, so that it is used only once, and
// reports whether it still belonged to the channel. The caller holds mu.
func (ch *Channel) consumeHeld(h *Held) bool {
	if h == nil || h.owner != ch {
		return false
	}
	h.owner = nil
	delete(ch.uncommitted, h)
	return true
}

// Operation is one operation of a transaction: a publish or, if Settle is set, the settlement of
// the deliveries in Held or Ranges.
type Operation struct {
	Publication
	Settle bool
	Kind   fsm.SettleKind
	Held   *Held
	Ranges []Range
}

// transaction is the state of one Commit.
type transaction struct {
	command fsm.Transaction
	first   []int // index of each operation's first command; -1 for a direct reply
	settled []unacked.Set
	kinds   []fsm.SettleKind // kinds[i] is how the deliveries in settled[i] are settled
	owners  []*Channel       // owners[i] is their channel
	uploads []uint64
}

// Commit applies the operations atomically (rule 8). The result has one part per operation. After
// an error, the deliveries to be settled are outstanding again and nothing was applied, except that
// the outcome is unknown if ctx ended or leadership was lost.
func (ch *Channel) Commit(ctx context.Context, operations []Operation) (fsm.Result, error) {
	return ch.commit(ctx, operations, nil)
}

// PublishOrDefer publishes the messages of a shovel, with the checks and limits of Commit. See
// fsm.PublishOrDefer for the limits on deferred messages, and for the result.
func (ch *Channel) PublishOrDefer(ctx context.Context, messages []Publication, maxMessages, maxBytes uint64) (fsm.Result, error) {
	operations := make([]Operation, len(messages))
	for i := range messages {
		operations[i].Publication = messages[i]
	}
	return ch.commit(ctx, operations, &fsm.PublishOrDefer{Messages: maxMessages, Bytes: maxBytes})
}

// commit proposes the operations in deferring or, if that is nil, as a transaction.
func (ch *Channel) commit(ctx context.Context, operations []Operation, deferring *fsm.PublishOrDefer) (fsm.Result, error) {
	s := ch.session
	publishes := countPublishes(operations)
	if publishes > 0 {
		if err := s.admission.Wait(ctx, publishes); err != nil {
			return fsm.Result{}, err
		}
	}
	t := &transaction{first: make([]int, len(operations))}
	if err := ch.collect(t, operations); err != nil {
		t.restore()
		return fsm.Result{}, err
	}
	command := fsm.Command(&t.command)
	if deferring != nil {
		deferring.Transaction, command = t.command, deferring
	}
	size := fsm.Size(command)
	var err error
	switch {
	case len(t.command.Operations) > fsm.MaxTransactionOperations:
		err = errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a transaction may have at most %d operations", fsm.MaxTransactionOperations)
	case size > fsm.MaxTransactionBytes:
		err = errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a transaction may have at most %d bytes", fsm.MaxTransactionBytes)
	default:
		err = largebody.CurrentLimits(s.flow).CheckTransaction(uint64(size))
	}
	var r fsm.Result
	if err == nil {
		r, err = s.submissions.CallSubmission(ctx, proposer.Submission{Command: command, Size: size})
		if r.Code == fsm.PreconditionFailed { // it may have been refused before it was logged
			for _, upload := range t.uploads {
				s.submissions.Post(&fsm.DropUpload{Session: s.ID, Upload: upload})
			}
		}
		if len(t.uploads) > 0 {
			s.uploads.Finish(t.uploads...)
		}
	}
	if err != nil {
		t.restore()
		return r, err
	}
	t.finish()
	ch.CountPublishes(publishes, false)
	s.meters.Publishes.Add(traffic.Publish, publishes)
	parts := make([]fsm.Result, len(operations))
	for i, first := range t.first {
		switch o := &operations[i]; {
		case first < 0:
			parts[i].Routed = s.reply(ctx, &o.Publication).Routed
		case first < len(r.Parts):
			parts[i] = r.Parts[first]
		}
	}
	r.Parts = parts
	return r, nil
}

func countPublishes(operations []Operation) (n int) {
	for i := range operations {
		if !operations[i].Settle {
			n++
		}
	}
	return n
}

// collect builds the commands of a transaction and removes the deliveries that it settles.
func (ch *Channel) collect(t *transaction, operations []Operation) error {
	s := ch.session
	for i := range operations {
		o := &operations[i]
		t.first[i] = len(t.command.Operations)
		if !o.Settle {
			if err := s.PermitPublish(&o.Publication); err != nil {
				return err
			}
		}
		if o.Upload != 0 {
			if err := s.uploads.Refusal(o.Upload); err != nil {
				return err
			}
			t.uploads = append(t.uploads, o.Upload)
		}
		switch {
		case o.Settle:
			if err := ch.collectSettle(t, o); err != nil {
				return err
			}
		case o.isReply():
			t.first[i] = -1
		default:
			t.command.Operations = append(t.command.Operations,
				&fsm.Publish{Vhost: s.Vhost.Number, Exchange: o.Exchange, RoutingKey: o.RoutingKey,
					Properties: o.Properties, Body: o.Body, Upload: o.Upload, Session: s.ID})
		}
	}
	t.advanceCursors()
	return nil
}

// advanceCursors appends a command for each cursor whose deliveries the transaction acknowledges or
// rejects. The settle commands of a stream have no effect.
func (t *transaction) advanceCursors() {
	var finished unacked.Set
	for i := range t.settled {
		for _, p := range t.settled[i].Groups {
			if !t.kinds[i].Requeues() && p.Dispatcher.IsStream() {
				for _, e := range p.Deliveries {
					finished.Add(e)
				}
			}
		}
	}
	for _, p := range finished.Groups {
		if r, ok := p.Settler.(*dispatch.StreamReader); ok {
			if c := r.AdvanceAfter(p.Sequences()); c != nil {
				t.command.Operations = append(t.command.Operations, c)
			}
		}
	}
}

func (ch *Channel) collectSettle(t *transaction, o *Operation) (err error) {
	if o.Held != nil && o.Held.from != nil {
		ch = o.Held.from
	}
	var selected unacked.Set
	ch.mu.Lock()
	if o.Held == nil {
		_, err = ch.takeRanges(o.Ranges, &selected)
	} else if ch.consumeHeld(o.Held) {
		selected = o.Held.deliveries
	} else {
		err = errRequeued()
	}
	ch.mu.Unlock()
	t.settled, t.kinds, t.owners = append(t.settled, selected), append(t.kinds, o.Kind), append(t.owners, ch)
	for i := range selected.Groups {
		p := &selected.Groups[i]
		p.Settler.TrackRequeue(o.Kind, p.Sequences(), 1)
		t.command.Operations = append(t.command.Operations,
			&fsm.Settle{Queue: p.Dispatcher.Queue().Number, Kind: o.Kind, Runs: dispatch.ToRuns(p.Sequences())})
	}
	return err
}

func errRequeued() error {
	return errorf(fsm.PreconditionFailed,
		"PRECONDITION_FAILED - the deliveries that the transaction settles have been requeued")
}

// finish tells the dispatchers that a transaction's settlements were applied, which releases
// their credit.
func (t *transaction) finish() {
	for i, ch := range t.owners {
		for _, p := range t.settled[i].Groups {
			ch.countSettled(t.kinds[i], p.Dispatcher, len(p.Deliveries))
			p.Settler.Settled(t.kinds[i], p.Sequences(), p.Consumers())
			if p.Dispatcher.IsLimited() {
				// Claim messages for the credit that Settled released. Settled may run
				// asynchronously, but has finished by now, because IsLimited takes the dispatcher's
				// lock.
				ch.mu.Lock()
				ch.window.UnlockAndClaim()
			}
		}
	}
}

// restore makes the deliveries of a failed transaction outstanding again. If a channel has closed
// meanwhile, it requeues them instead. The requeue follows the transaction in the log, because the
// transaction may still be applied.
func (t *transaction) restore() {
	all, closed := map[*Channel][]unacked.Delivery{}, map[*Channel]bool{}
	for i, ch := range t.owners {
		for _, p := range t.settled[i].Groups {
			p.Settler.TrackRequeue(t.kinds[i], p.Sequences(), -1)
			all[ch] = append(all[ch], p.Deliveries...)
		}
	}
	for ch, deliveries := range all {
		ch.mu.Lock()
		if closed[ch] = ch.closed; !ch.closed {
			ch.unacked.PutBack(deliveries)
		}
		ch.mu.Unlock()
	}
	for i, ch := range t.owners {
		for _, p := range t.settled[i].Groups {
			if closed[ch] {
				p.Settler.Settle(ch.session.submissions, ch.abandonedKind(), nil, p.Sequences()...)
			}
		}
	}
}
