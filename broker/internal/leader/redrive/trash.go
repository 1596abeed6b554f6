package redrive

import (
	"cmp"
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/fsm"
)

// restoreTrash performs one step of a Move with Trash. It fails if the entry is deleted meanwhile.
func (m *Step) restoreTrash(ctx context.Context) (*Moved, error) {
	e, err := m.FindTrash(ctx, m.Trash)
	m.Queue = e.Name
	if err = cmp.Or(err, m.Permit.Exchange(auth.Write, ""), m.check()); err != nil {
		return nil, err
	}
	if m.Target != TargetQueue || m.Evict {
		return nil, failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - trashed messages can only be restored to a queue, and within its limits")
	}
	m.targets, m.full = map[string]uint64{}, map[route]string{}
	if err := m.resolveTarget(fsm.QueueInfo{}); err != nil {
		return nil, err
	}
	source := m.Reader.Trash(e)
	if to, _ := m.Machine.QueueByNumber(m.targets[m.To]); to.Stream() {
		source.KeepStreamEncoding()
	}
	m.out.Next, m.out.Upto = max(m.From, 1), cmp.Or(m.Upto, source.Last())
	for deadline := time.Now().Add(maxStepTime); m.out.Next != 0 && time.Now().Before(deadline); {
		if err := m.moveWaitingBatch(ctx, source); err != nil {
			return &m.out, err
		}
		if len(m.full) > 0 { // a later step would let messages overtake the refused one
			m.out.Next = 0
		}
	}
	if _, found := m.Machine.TrashEntry(m.Permit.Vhost.Number, m.Trash); !found {
		return &m.out, browse.NoTrashEntry(m.Permit.Vhost.Name, m.Trash)
	}
	return &m.out, nil
}
