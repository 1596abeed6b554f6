package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// PreviewRemoval predicts an action on the named queues or exchanges; see fsm.Machine.PreviewRemoval.
// A purge or a selection removes up to limit ready messages of each queue.
func (i *Inspection) PreviewRemoval(ctx context.Context, v fsm.VhostInfo, action fsm.RemovalAction, names []string,
	limit uint64) fsm.RemovalPreview {
	targets := make([]fsm.RemovalTarget, len(names))
	for n, name := range names {
		q, _ := i.Queue(v, name)
		targets[n] = fsm.RemovalTarget{Name: name, Ready: min(q.Messages-min(q.Held, q.Messages), limit)}
	}
	return i.machine.PreviewRemoval(i.contents(v), action, targets, i.leadership.duties.TrashBounds(ctx))
}

// PreviewVhostDeletion predicts the deletion of a vhost, for an administrator.
func (i *Inspection) PreviewVhostDeletion(v fsm.VhostInfo) fsm.RemovalPreview {
	if !i.viewer.Is(auth.Administrator) {
		return fsm.RemovalPreview{}
	}
	return i.machine.PreviewVhostDeletion(v.Number)
}

// PreviewPolicyLosses predicts what the effects from PreviewPolicy would do to stored messages.
func (i *Inspection) PreviewPolicyLosses(ctx context.Context, e fsm.PolicyEffects) fsm.RemovalPreview {
	return i.machine.PreviewPolicyLosses(e, i.clock.Now(), i.leadership.duties.TrashBounds(ctx))
}
