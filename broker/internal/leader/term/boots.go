package term

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// bootsRetry is the interval between checks for the boot IDs of a majority of voters.
const bootsRetry = 10 * time.Millisecond

// detectColdStart reports whether the whole cluster was down (rule 13), which is the case if none
// of the known boot IDs is in the replicated state. It waits until it knows the boot IDs of a
// majority of voters, including this node.
func (d *Duties) detectColdStart(ctx context.Context) (boots []fsm.MemberBoot, cold bool, err error) {
	tick := time.NewTicker(bootsRetry)
	defer tick.Stop()
	for {
		boots = d.knownBoots()
		known := map[string]bool{}
		for _, m := range boots {
			known[m.Server] = true
		}
		voters, seen := d.Node.Voters(), 0
		for _, server := range voters {
			if known[server] {
				seen++
			}
		}
		if known[d.Node.Self().Server] && seen > len(voters)/2 {
			return boots, len(d.unrecorded(boots)) == len(boots), nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
}

// knownBoots returns the boot IDs that this node has seen, sorted by server.
func (d *Duties) knownBoots() []fsm.MemberBoot {
	seen := d.Node.Boots()
	boots := make([]fsm.MemberBoot, 0, len(seen))
	for _, server := range slices.Sorted(maps.Keys(seen)) {
		boots = append(boots, fsm.MemberBoot{Server: server, Boot: seen[server]})
	}
	return boots
}

// unrecorded returns those of boots that are not in the replicated state.
func (d *Duties) unrecorded(boots []fsm.MemberBoot) []fsm.MemberBoot {
	recorded := d.Machine.Boots()
	return slices.DeleteFunc(slices.Clone(boots), func(b fsm.MemberBoot) bool { return slices.Contains(recorded, b) })
}

// RecordBoots submits the boot IDs that are not in the replicated state yet (rule 13).
func (d *Duties) RecordBoots() {
	if fresh := d.unrecorded(d.knownBoots()); len(fresh) > 0 {
		d.System.Post(fsm.MemberBoots{Boots: fresh})
	}
}
