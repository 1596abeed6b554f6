package dispatch

import (
	"context"
	"iter"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Settler settles deliveries: a Dispatcher those of its queue, and a StreamReader those of its
// consumer. See the methods of Dispatcher.
type Settler interface {
	Settle(q *proposer.Queue, kind fsm.SettleKind, consumers []*Consumer, sequences ...uint64)
	SettleAndNotify(q *proposer.Queue, kind fsm.SettleKind, sequences []uint64, consumers []*Consumer,
		done func(fsm.Result)) error
	TrackRequeue(kind fsm.SettleKind, sequences []uint64, by int)
	Settled(kind fsm.SettleKind, sequences []uint64, consumers []*Consumer)
}

// Limits of a merged settle command.
const (
	maxMerged = 1024 // deliveries per command
	runBytes  = 20   // maximum bytes that one more delivery adds
)

// maxSettled is the number of deliveries beyond which a settlement is split. The size of each
// command then keeps a log entry from settling more than a few times as many.
const maxSettled = 16_384

// split yields the parts of a settlement in order of sequence, each with a share of the consumers.
func split(sequences []uint64, consumers []*Consumer) iter.Seq2[[]uint64, []*Consumer] {
	return func(yield func([]uint64, []*Consumer) bool) {
		if len(sequences) > maxSettled {
			sequences = slices.Sorted(slices.Values(sequences))
		}
		for len(sequences) > maxSettled {
			n := min(len(consumers), maxSettled)
			if !yield(sequences[:maxSettled], consumers[:n]) {
				return
			}
			sequences, consumers = sequences[maxSettled:], consumers[n:]
		}
		yield(sequences, consumers)
	}
}

// settlement is a settle command into which the session's later settlements of the same queue and
// kind are merged, until it is placed in a log entry. A client that acknowledges messages one by
// one thus costs one command per entry instead of one per message. Guarded by the proposer's lock
// while it can grow.
type settlement struct {
	dispatcher *Dispatcher
	kind       fsm.SettleKind
	sequences  []uint64
	runs       int         // number of sequence ranges counted towards the command's size; see countRuns
	consumers  []*Consumer // each element regains one credit when the command is applied
}

// Settle submits the settlement of deliveries to q, merging it into the previous one if possible.
// Each element of consumers regains the credit for one delivery once it is applied. Settle ignores
// backpressure, because the number of deliveries already bounds it.
func (d *Dispatcher) Settle(q *proposer.Queue, kind fsm.SettleKind, consumers []*Consumer, sequences ...uint64) {
	d.TrackRequeue(kind, sequences, 1)
	if kind.Requeues() {
		countRequeues(consumers, 1)
	}
	for sequences, consumers := range split(sequences, consumers) {
		d.submitSettlement(q, kind, consumers, sequences)
	}
}

func (d *Dispatcher) submitSettlement(q *proposer.Queue, kind fsm.SettleKind, consumers []*Consumer, sequences []uint64) {
	if q.Merge(func(open proposer.Mergeable) (bytes int, ok bool) {
		s, ok := open.(*settlement)
		if !ok || s.dispatcher != d || s.kind != kind || len(s.sequences) >= maxMerged {
			return 0, false
		}
		runs := countRuns(q, s.sequences[len(s.sequences)-1], sequences)
		s.sequences = append(s.sequences, sequences...)
		s.runs += runs
		s.consumers = append(s.consumers, consumers...)
		return runBytes * runs, true
	}) {
		return
	}
	s := &settlement{
		dispatcher: d,
		kind:       kind,
		sequences:  append(make([]uint64, 0, max(8, len(sequences))), sequences...),
		runs:       countRuns(q, math.MaxUint64, sequences),
		consumers:  append([]*Consumer(nil), consumers...),
	}
	// Submit fails only after the leadership has ended.
	_ = q.Submit(context.Background(), false, proposer.Submission{Settlement: s, Done: s, Prepare: s.command})
}

// Kind implements proposer.Mergeable.
func (s *settlement) Kind() fsm.SettleKind { return s.kind }

// Size implements proposer.Mergeable.
func (s *settlement) Size() int { return 32 + runBytes*s.runs }

// countRuns returns how many ranges of sequences to count towards the size of a command in q, whose
// last sequence so far is last. For a client, every sequence counts as a range. For the broker's
// own queue, which carries the auto-acks, only actual ranges count. With many busy publishers that
// queue would otherwise fill up and block new consumers.
func countRuns(q *proposer.Queue, last uint64, sequences []uint64) (n int) {
	if q.Account() != nil {
		return len(sequences)
	}
	for _, sequence := range sequences {
		if sequence != last+1 {
			n++
		}
		last = sequence
	}
	return n
}

func (s *settlement) command() fsm.Command {
	return &fsm.Settle{Queue: s.dispatcher.queue.Number, Kind: s.kind, Runs: ToRuns(s.sequences)}
}

// Complete implements proposer.Completer.
func (s *settlement) Complete(_ uint64, r fsm.Result) {
	s.dispatcher.finishSettle(r, s.kind, s.sequences, s.consumers)
	if s.kind.Requeues() {
		s.dispatcher.finishRequeues(s.consumers)
	}
}

// TrackRequeue records that a requeue of the messages is about to be submitted (by = 1) or has
// failed (by = -1). It does nothing unless kind requeues.
func (d *Dispatcher) TrackRequeue(kind fsm.SettleKind, sequences []uint64, by int) {
	if !kind.Requeues() {
		return
	}
	note := func() {
		for _, sequence := range sequences {
			if by > 0 {
				d.requeuing.add(sequence)
			} else {
				d.requeuing.remove(sequence)
			}
			if d.groups != nil {
				d.groups.trackRequeue(sequence, by)
			}
		}
	}
	if by < 0 { // a consumer may have been waiting for the requeue
		sequences = slices.Clone(sequences) // the caller may reuse the slice before Do runs
		d.mu.Do(func() { note(); d.Wake() })
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	note()
	d.balance()
}

// SettleAndNotify is like Settle, but uses commands of its own and calls done with the result of
// the last. If it returns an error, done is not called.
func (d *Dispatcher) SettleAndNotify(q *proposer.Queue, kind fsm.SettleKind, sequences []uint64,
	consumers []*Consumer, done func(fsm.Result)) error {
	d.TrackRequeue(kind, sequences, 1)
	all, left := make([]proposer.Submission, 0, 1), len(sequences)
	for sequences, consumers := range split(sequences, consumers) {
		left -= len(sequences)
		last := left == 0
		s := proposer.NewSubmission(&fsm.Settle{Queue: d.queue.Number, Kind: kind, Runs: ToRuns(sequences)},
			proposer.CompleterFunc(func(r fsm.Result) {
				d.finishSettle(r, kind, sequences, consumers)
				if last {
					done(r)
				}
			}))
		s.Last = !last // a run is small however many deliveries it settles
		all = append(all, s)
	}
	return q.Submit(context.Background(), false, all...)
}

// finishSettle handles the result of a settle command. If it failed, only the credit is released.
func (d *Dispatcher) finishSettle(r fsm.Result, kind fsm.SettleKind, sequences []uint64, consumers []*Consumer) {
	if r.Code == fsm.OK {
		d.Settled(kind, sequences, consumers)
	} else {
		releaseCredit(consumers)
	}
}

// Settled records that a settlement was applied, and then returns one credit to each element of
// consumers. This order ensures that a requeued message is delivered before later ones. It does not
// block.
func (d *Dispatcher) Settled(kind fsm.SettleKind, sequences []uint64, consumers []*Consumer) {
	d.mu.Do(func() {
		for _, q := range sequences {
			d.untrack(q, kind)
		}
		releaseCredit(consumers)
		d.noteSettled(len(sequences))
		if kind.Requeues() || d.limits != nil {
			d.balance()
		}
		if kind.Requeues() || d.groups != nil || d.limits != nil {
			d.Wake()
		}
	})
}

// untrack removes a message from the unacknowledged set, and puts it back if it was requeued. The
// caller holds mu.
func (d *Dispatcher) untrack(sequence uint64, kind fsm.SettleKind) {
	switch {
	case !kind.Requeues() || d.isUnread(sequence):
	case d.groups != nil: // groups.next returns the message to its group, which ignores priorities
		bySequence.Push(&d.requeued, sequence)
	default:
		d.putBack(sequence)
	}
	d.unacked.remove(sequence)
	if d.claims != nil {
		d.claims.untrackSize(sequence)
	}
	if kind.Requeues() {
		d.requeuing.remove(sequence)
	}
	if d.groups != nil {
		d.groups.settled(sequence, kind)
	}
	if d.fair != nil {
		d.fair.Settle(sequence, d.age())
	}
}
