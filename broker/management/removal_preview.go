package management

import (
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// deleteVhostAction is the action of a preview that needs no names.
const deleteVhostAction = "delete_vhost"

var (
	removalActions        = []fsm.RemovalAction{fsm.PurgeQueues, fsm.DeleteQueues, fsm.DeleteSelected, fsm.DeleteDelayed}
	previewRemovalOptions = options{keys: []string{"action", "names", "limit"}}
)

func removalObject(p fsm.RemovalPreview) object {
	return object{"messages": p.Messages, "final": p.Final, "losses": append([]string{}, p.Losses...)}
}

// previewRemoval responds with the messages that an action would remove, and those that the trash would
// not keep.
func (c *call) previewRemoval() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	action, err := b.text("action", "")
	if err != nil {
		return err
	}
	if action == deleteVhostAction {
		if !c.inspection.Viewer().Is(auth.Administrator) {
			return badRequest("the action %s needs the administrator tag", action)
		}
		return c.ok(removalObject(c.inspection.PreviewVhostDeletion(v)))
	}
	if !slices.Contains(removalActions, fsm.RemovalAction(action)) {
		return badRequest("action must be %s or one of %v, not %.40q", deleteVhostAction, removalActions, action)
	}
	names, ok := stringList(b["names"])
	if !ok || len(names) == 0 {
		return badRequest("names must be a list of the queues or exchanges")
	}
	limit, err := b.number("limit", math.MaxInt, math.MaxInt)
	if err != nil {
		return err
	}
	slices.Sort(names)
	return c.ok(removalObject(c.inspection.PreviewRemoval(c.ctx, v, fsm.RemovalAction(action), slices.Compact(names), uint64(limit))))
}
