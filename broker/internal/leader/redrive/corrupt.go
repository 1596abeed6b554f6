package redrive

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// corruptReason formats Moved.Reason for the sequence of a corrupt message.
const corruptReason = "INTERNAL_ERROR - message %d is corrupt; remove it with 'warren delete messages --corrupt'"

// deleteCorrupt performs one step of a Move with TargetCorruptNowhere. It reads every message, so it
// deletes none that is readable now. Upto carries the number of the queue in which to continue.
func (m *Step) deleteCorrupt(ctx context.Context) (*Moved, error) {
	queues, err := m.queuesToSearch(ctx)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(maxStepTime)
	for _, q := range queues {
		from := uint64(1)
		if q.Number < m.Upto {
			continue
		} else if q.Number == m.Upto {
			from = max(m.From, 1)
		}
		for from != 0 && (m.Limit == 0 || m.out.Moved < m.Limit) {
			if time.Now().After(deadline) {
				m.out.Next, m.out.Upto = from, q.Number
				return &m.out, nil
			}
			if from, err = m.searchCorrupt(ctx, q, from); err != nil {
				return &m.out, err
			}
		}
	}
	return &m.out, nil
}

// queuesToSearch returns the queue that m names with its deferred messages, or everything in the
// vhost that the user may read, including the trash.
func (m *Step) queuesToSearch(ctx context.Context) ([]fsm.StoredQueue, error) {
	if !browse.MatchesAll(&m.Filter) {
		return nil, failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a filter cannot select corrupt messages")
	}
	if err := m.Barrier(ctx); err != nil {
		return nil, err
	}
	if m.Queue == "" {
		readable := slices.DeleteFunc(m.Machine.StoredQueues(m.Permit.Vhost.Number), func(q fsm.StoredQueue) bool {
			if q.Delayed {
				return m.Permit.Exchange(auth.Read, q.Name) != nil
			}
			return q.Trashed && m.Permit.Require(auth.Administrator) != nil || m.Permit.Queue(auth.Read, q.Name) != nil
		})
		return readable, m.Permit.Undecided()
	}
	if err := m.permitMove(); err != nil {
		return nil, err
	}
	q, _, err := m.FindSource(ctx, m.Queue)
	return slices.DeleteFunc(m.Machine.StoredQueues(m.Permit.Vhost.Number), func(other fsm.StoredQueue) bool {
		return other.Number != q.Number && !(other.Deferred && other.Name == q.Name)
	}), err
}

// searchCorrupt reads one batch of q and deletes its corrupt messages. next is 0 at the end of q.
func (m *Step) searchCorrupt(ctx context.Context, q fsm.StoredQueue, from uint64) (next uint64, err error) {
	batch, err := m.Reader.Read(ctx, fsm.QueueInfo{Number: q.Number, Vhost: q.Vhost, Name: q.Name},
		from, math.MaxUint64, maxMoveMessages)
	if err != nil {
		return 0, err
	}
	m.Reader.Release(batch.Reserved)
	if len(batch.Corrupt) == 0 {
		return batch.Next, nil
	}
	if left := m.Limit - m.out.Moved; m.Limit > 0 && uint64(len(batch.Corrupt)) > left {
		batch.Corrupt, batch.Next = batch.Corrupt[:left], batch.Corrupt[left]
	}
	if m.number, m.dispatcher = q.Number, nil; !q.Delayed && !q.Deferred && !q.Trashed {
		m.dispatcher = m.DispatcherOf(q.Number)
	}
	return batch.Next, m.removeCorrupt(ctx, batch.Corrupt)
}

// removeCorrupt deletes corrupt messages. A queue without a dispatcher has no deliveries.
func (m *Step) removeCorrupt(ctx context.Context, sequences []uint64) error {
	m.out.Matched += uint64(len(sequences))
	c := &fsm.DeleteCorrupt{Queue: m.number, Runs: dispatch.ToRuns(sequences)}
	allowed := m.Machine.CheckFeatureLevel(c)
	switch {
	case m.DryRun:
		m.out.Moved += uint64(len(sequences))
		return nil
	case m.dispatcher == nil:
		r, err := m.Submissions.Call(ctx, c)
		return cmp.Or(err, m.tally(outcome{result: r}))
	case allowed.Code == fsm.OK:
		return m.remove(ctx, sequences, true)
	}
	// Below the command's level, only the ready messages of a queue can be deleted.
	want := m.out.Moved + m.out.Held + uint64(len(sequences))
	if !m.dispatcher.IsStream() {
		if err := m.remove(ctx, sequences, false); err != nil || m.out.Moved+m.out.Held == want {
			return err
		}
	}
	return failure.Of(allowed)
}

// selectsCorrupt reports whether the move needs no message's content.
func (m *Step) selectsCorrupt() bool {
	return m.Target == TargetNowhere && browse.MatchesAll(&m.Filter)
}

// withCorrupt returns the messages of a batch in order. If the move selects the corrupt ones, it
// includes them, with only their sequence.
func (m *Step) withCorrupt(b browse.Batch) []fsm.Kept {
	if len(b.Corrupt) > 0 && m.selectsCorrupt() {
		for _, sequence := range b.Corrupt {
			b.Kept = append(b.Kept, fsm.Kept{Message: fsm.Message{Sequence: sequence}})
		}
		slices.SortFunc(b.Kept, func(x, y fsm.Kept) int { return cmp.Compare(x.Sequence, y.Sequence) })
	}
	return b.Kept
}

// handleCorrupt deletes the corrupt messages before next, or counts them as kept. It returns matched
// without them.
func (m *Step) handleCorrupt(ctx context.Context, matched []fsm.Kept, corrupt []uint64, next uint64) ([]fsm.Kept, error) {
	corrupt = slices.DeleteFunc(corrupt, func(sequence uint64) bool { return next != 0 && sequence >= next })
	if len(corrupt) == 0 {
		return matched, nil
	}
	if m.selectsCorrupt() {
		matched = slices.DeleteFunc(matched, func(k fsm.Kept) bool { return slices.Contains(corrupt, k.Sequence) })
		return matched, m.removeCorrupt(ctx, corrupt)
	}
	m.out.Matched += uint64(len(corrupt))
	m.keep(uint64(len(corrupt)), fmt.Sprintf(corruptReason, corrupt[0]))
	return matched, nil
}
