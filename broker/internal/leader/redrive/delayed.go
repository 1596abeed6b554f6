package redrive

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// moveWaiting performs one step of a Move with Delayed or Scheduled. No such message is
// unacknowledged, so it needs no dispatcher.
func (m *Step) moveWaiting(ctx context.Context) (*Moved, error) {
	open := m.openScheduled
	if m.Delayed {
		open = m.openDelayed
	}
	source, err := open(ctx)
	if err != nil {
		return nil, err
	}
	m.out.Next, m.out.Upto = max(m.From, 1), cmp.Or(m.Upto, source.Bound())
	for deadline := time.Now().Add(maxStepTime); m.out.Next != 0 && err == nil && time.Now().Before(deadline); {
		err = m.moveWaitingBatch(ctx, source)
	}
	return &m.out, err
}

func (m *Step) openDelayed(ctx context.Context) (*browse.Source, error) {
	if err := cmp.Or(m.Permit.Delayed(m.Queue), m.check(), m.checkDelayed()); err != nil {
		return nil, err
	}
	if err := m.Barrier(ctx); err != nil {
		return nil, err
	}
	return m.Reader.Delayed(m.Permit.Vhost, m.Queue, func(queue string) bool { return m.Permit.Queue(auth.Read, queue) == nil })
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

func (m *Step) openScheduled(ctx context.Context) (*browse.Source, error) {
	if err := cmp.Or(m.permitMove(), m.check()); err != nil {
		return nil, err
	}
	if m.Target != TargetQueue && m.Target != TargetNowhere {
		return nil, failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - scheduled messages can only be deleted, or moved to a queue")
	}
	if err := m.Barrier(ctx); err != nil {
		return nil, err
	}
	q, err := m.FindTarget(m.Queue)
	if err != nil {
		return nil, err
	}
	m.targets, m.full = map[string]uint64{}, map[route]string{}
	if err := m.resolveTarget(q); err != nil {
		return nil, err
	}
	if to, _ := m.Machine.QueueByNumber(m.targets[m.To]); to.Stream() || strings.HasPrefix(to.Name, topic.QueuePrefix) {
		return nil, failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - '%s' is a stream or belongs to MQTT, and cannot keep scheduled messages", to.Name)
	}
	return m.Reader.Scheduled(q), nil
}

// permitRemoval checks that the user may take away the messages of a part. Reading an exchange does not
// suffice, because every subscriber may do that.
func (m *Step) permitRemoval(p browse.Part) error {
	if m.Trash != 0 {
		return nil // FindTrash has checked the entry
	}
	if p.Target == "" {
		return m.Permit.Exchange(auth.Configure, m.Queue)
	}
	if err := m.Permit.Queue(auth.Read, p.Target); err != nil {
		return err
	}
	_, err := m.FindTarget(p.Target)
	return err
}

// moveWaitingBatch moves or deletes the matching messages of the next batch, and advances m.out.Next.
func (m *Step) moveWaitingBatch(ctx context.Context, source *browse.Source) error {
	if !m.DryRun && m.Target != TargetNowhere {
		if err := m.Admission.WaitForCapacity(ctx); err != nil {
			return err
		}
	}
	part, batch, err := source.Read(ctx, m.out.Next, m.out.Upto, maxMoveMessages)
	if err != nil {
		return err
	}
	defer m.Reader.Release(batch.Reserved)
	var matched []fsm.Kept
	next := batch.Next
	for _, k := range batch.Kept {
		if !browse.Matches(&m.Filter, &k.Message) || m.Delayed && !m.Permit.MayReadKeys(m.Queue, &k.Message) {
			continue
		}
		matched = append(matched, k)
		if m.out.Moved+uint64(len(matched)) == m.Limit {
			next = part.Position(k.Sequence) + 1
			break
		}
	}
	if n := uint64(len(matched)); n > 0 {
		if refusal := m.permitRemoval(part); refusal != nil {
			m.out.Matched, matched = m.out.Matched+n, nil
			m.keep(n, refusal.Error())
		}
	}
	if err := m.Permit.Undecided(); err != nil {
		return err
	}
	if n := uint64(len(batch.Corrupt)); n > 0 {
		m.out.Matched += n
		m.keep(n, fmt.Sprintf(corruptReason, batch.Corrupt[0]))
	}
	m.number = part.Number
	if err := m.moveMatched(ctx, matched); err != nil {
		return err
	}
	m.out.Next = next
	if m.Limit > 0 && m.out.Moved >= m.Limit {
		m.out.Next = 0
	}
	return nil
}
