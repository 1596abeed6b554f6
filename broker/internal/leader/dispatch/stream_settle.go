package dispatch

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Settling a stream's delivery removes no message. Without a cursor it only returns credit, whatever
// its kind. With a cursor, a requeued message is delivered again, and the cursor follows the first
// message that is still pending, so that it never passes an unacknowledged one.

// Settle implements Settler.
func (r *StreamReader) Settle(q *proposer.Queue, kind fsm.SettleKind, consumers []*Consumer, sequences ...uint64) {
	r.consumer.countStreamUnacked(-len(sequences))
	if r.cursor != nil {
		r.mu.Lock()
		r.settle(kind, sequences)
		r.advance(q)
		r.mu.Unlock()
	}
	releaseCredit(consumers)
}

// SettleAndNotify implements Settler. With a cursor, done is called once its position is applied.
func (r *StreamReader) SettleAndNotify(q *proposer.Queue, kind fsm.SettleKind, sequences []uint64,
	consumers []*Consumer, done func(fsm.Result)) error {
	r.consumer.countStreamUnacked(-len(sequences))
	if r.cursor == nil {
		releaseCredit(consumers)
		done(fsm.Result{})
		return nil
	}
	r.mu.Lock()
	r.settle(kind, sequences)
	next := r.position(nil)
	r.cursor.raise(next)
	r.mu.Unlock()
	releaseCredit(consumers)
	return q.Submit(context.Background(), false, proposer.NewSubmission(r.advanceTo(next), proposer.CompleterFunc(done)))
}

// TrackRequeue implements Settler. A stream's requeue needs no preparation.
func (r *StreamReader) TrackRequeue(fsm.SettleKind, []uint64, int) {}

// Settled implements Settler.
func (r *StreamReader) Settled(kind fsm.SettleKind, sequences []uint64, consumers []*Consumer) {
	r.consumer.countStreamUnacked(-len(sequences))
	if c, d := r.cursor, r.dispatcher; c != nil {
		if info, _ := d.env.Machine.Cursor(d.queue.Number, c.name); info.Number == c.number {
			c.raise(info.Next) // the transaction has advanced it
		}
		r.mu.Lock()
		r.settle(kind, sequences)
		r.mu.Unlock()
		r.wake() // see saveSkipped
	}
	releaseCredit(consumers)
}

// AdvanceAfter returns the command that moves the cursor in a transaction which acknowledges or
// rejects the given deliveries. It returns nil if the consumer has no cursor.
func (r *StreamReader) AdvanceAfter(sequences []uint64) fsm.Command {
	if r.cursor == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.advanceTo(r.position(slices.Sorted(slices.Values(sequences))))
}

// settle updates the pending messages. The caller holds mu.
func (r *StreamReader) settle(kind fsm.SettleKind, sequences []uint64) {
	for _, sequence := range sequences {
		if !kind.Requeues() {
			r.pending.remove(sequence)
		} else if r.pending.has(sequence) {
			bySequence.Push(&r.requeued, sequence)
		}
	}
}

// position returns where the cursor belongs once the sorted sequences in settled are no longer
// pending. The caller holds mu.
func (r *StreamReader) position(settled []uint64) uint64 {
	if active := r.cursor.filter.Load(); active != 0 && active != r.fingerprint {
		return 0 // a successor wants messages that this reader has skipped
	}
	if first, ok := r.pending.firstExcept(settled); ok {
		return first
	}
	return r.next
}

func (r *StreamReader) advanceTo(next uint64) *fsm.AdvanceCursor {
	return &fsm.AdvanceCursor{Queue: r.dispatcher.queue.Number, Name: r.cursor.name, Number: r.cursor.number, Next: next}
}

// advance submits the cursor's position to q, if it has moved. The caller holds mu.
func (r *StreamReader) advance(q *proposer.Queue) {
	next := r.position(nil)
	if !r.cursor.raise(next) || q.Merge(func(open proposer.Mergeable) (bytes int, ok bool) {
		a, ok := open.(*advancement)
		if ok = ok && a.Number == r.cursor.number; ok {
			a.Next = max(a.Next, next)
		}
		return 0, ok
	}) {
		return
	}
	a := &advancement{*r.advanceTo(next)}
	// Submit fails only after the leadership has ended. Command serves only to check the feature level.
	_ = q.Submit(context.Background(), false, proposer.Submission{Settlement: a, Command: &fsm.AdvanceCursor{},
		Prepare: func() fsm.Command { return new(a.AdvanceCursor) }})
}

// saveSkipped advances the cursor, or else calls Consumer.Skipped, after the filter or retention has
// skipped messages, at most once per saveInterval. It returns how soon it must be called again, or 0
// if it need not.
func (r *StreamReader) saveSkipped() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cursor == nil && (r.next <= r.known || r.consumer.Skipped == nil) ||
		r.cursor != nil && r.position(nil) <= r.cursor.next.Load() {
		return 0
	}
	env := r.dispatcher.env
	now := time.Since(env.Began)
	if wait := r.savedAt + saveInterval - now; wait > 0 {
		return wait
	}
	if r.savedAt, r.known = now, r.next; r.cursor != nil {
		r.advance(env.System)
	} else {
		r.consumer.Skipped(r.next)
	}
	return 0
}

// advancement is an AdvanceCursor into which the session's later ones are merged, until it is placed
// in a log entry. Guarded by the proposer's lock while it can change.
type advancement struct{ fsm.AdvanceCursor }

// Kind implements proposer.Mergeable.
func (*advancement) Kind() fsm.SettleKind { return fsm.Acknowledge }

// Size implements proposer.Mergeable.
func (a *advancement) Size() int { return 48 + len(a.Name) }
