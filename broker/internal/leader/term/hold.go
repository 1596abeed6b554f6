package term

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const maxLoggedRemovals = 100

// recordRecovery begins a hold if this is the first start after a recovery, which changes the ID of
// the Raft cluster but not that of the state.
func (d *Duties) recordRecovery(ctx context.Context, cold bool) (recovered bool, err error) {
	id := d.Node.ClusterID()
	if !cold || id == d.Machine.ClusterID() || d.Machine.FeatureLevel() < fsm.LevelHold {
		return false, nil
	}
	r, err := d.System.Call(ctx, fsm.RecordRecovery{ID: id})
	return r.Created, err
}

// ReportHold logs and returns fsm.Machine.Removals, beginning with those of the most messages.
func (d *Duties) ReportHold() (list []fsm.Removal, at int64) {
	list, at = d.Machine.Removals()
	slices.SortFunc(list, func(a, b fsm.Removal) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
	})
	for _, r := range list[:min(len(list), maxLoggedRemovals)] {
		d.Logger.Info("postponed a removal after a restore or recovery", "kind", r.Kind, "vhost", r.Vhost, "name", r.Name,
			"messages", r.Messages, "until", time.UnixMilli(at).UTC())
	}
	return list, at
}
