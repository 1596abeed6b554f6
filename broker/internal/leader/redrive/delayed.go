package redrive

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// deleteDelayed performs one step of a Move with Delayed. No delayed message is unacknowledged, so
// it needs no dispatcher.
func (m *Step) deleteDelayed(ctx context.Context) (*Moved, error) {
	if err := cmp.Or(m.Permit.Delayed(m.Queue), m.check(), m.checkDelayed()); err != nil {
		return nil, err
	}
	if err := m.Barrier(ctx); err != nil {
		return nil, err
	}
	q, err := m.Reader.DelayQueue(m.Permit.Vhost, m.Queue)
	if err != nil {
		return nil, err
	}
	m.number, m.out.Next, m.out.Upto = q.Number, max(m.From, 1), cmp.Or(m.Upto, q.Next-1)
	for deadline := time.Now().Add(maxStepTime); m.out.Next != 0 && err == nil && time.Now().Before(deadline); {
		err = m.deleteDelayedBatch(ctx, q)
	}
	return &m.out, err
}

func (m *Step) checkDelayed() error {
	switch level := m.Machine.FeatureLevel(); {
	case m.Target != TargetNowhere:
		return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - delayed messages can be deleted, but not moved")
	case level < fsm.LevelWorkQueues:
		return failure.Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - deleting delayed messages needs feature level %d, "+
			"but the cluster is at level %d: upgrade every node and unset --max-feature-level", fsm.LevelWorkQueues, level)
	}
	return nil
}

// deleteDelayedBatch deletes the matching messages of the next batch, and advances m.out.Next.
func (m *Step) deleteDelayedBatch(ctx context.Context, q fsm.QueueInfo) error {
	batch, err := m.Reader.Read(ctx, q, m.out.Next, m.out.Upto, maxMoveMessages)
	if err != nil {
		return err
	}
	var matched []uint64
	next := batch.Next
	for i := range batch.Kept {
		if k := &batch.Kept[i]; browse.Matches(&m.Filter, &k.Message) && m.Permit.MayReadKeys(m.Queue, &k.Message) {
			if matched = append(matched, k.Sequence); m.out.Moved+uint64(len(matched)) == m.Limit {
				next = k.Sequence + 1
				break
			}
		}
	}
	m.Reader.Release(batch.Reserved)
	if err := m.Permit.Undecided(); err != nil {
		return err
	}
	if n := uint64(len(batch.Corrupt)); n > 0 {
		m.out.Matched += n
		m.keep(n, fmt.Sprintf(corruptReason, batch.Corrupt[0]))
	}
	r := fsm.Result{Messages: uint64(len(matched))}
	if m.out.Matched += r.Messages; r.Messages > 0 && !m.DryRun {
		if r, err = m.Submissions.Call(ctx, &fsm.DeleteMessages{Queue: q.Number, Runs: dispatch.ToRuns(matched)}); err != nil {
			return err
		}
	}
	m.out.Moved += r.Messages
	if m.out.Next = next; next > m.out.Upto || m.Limit > 0 && m.out.Moved >= m.Limit {
		m.out.Next = 0
	}
	return nil
}
