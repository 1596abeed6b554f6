package cluster

import (
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/cluster/internal/space"
)

// The slower follower receives acknowledgements after their commit, and needs them to free space.
func TestNodeThatIsAlwaysNeededUsesItsWholeReserve(t *testing.T) {
	for _, needAll := range []bool{false, true} {
		n := &Node{config: Config{DiskPolicy: &DiskPolicy{NeedAll: needAll}}}
		n.space.MinFree, n.space.Free = 1<<20, func() (free, reserve uint64, err error) { return 0, 100 << 10, nil }
		n.space.Measure()
		n.watchesSpace.Store(true)
		if got := n.admitAppend(space.Append{Total: 80 << 10, First: 100, Missed: 80 << 10}); got != needAll {
			t.Errorf("with NeedAll %v, admitAppend returned %v", needAll, got)
		}
	}
}

// The broker may find a restarted node's disk full before the node's first check. It must not block
// publishers for a node that the cluster can do without.
func TestFollowerIsSpareBeforeItsFirstCheck(t *testing.T) {
	var level atomic.Uint32 // a node checks its disk once this is raised
	configs := threeConfigs(t)
	for i := range configs {
		configs[i].FeatureLevel = func() uint16 { return uint16(level.Load()) }
		configs[i].DiskPolicy = &DiskPolicy{Free: func() (free, reserve uint64, err error) { return 1 << 40, 0, nil }}
	}
	nodes := startThree(t, configs)
	followers := without(nodes, leaderOf(t, nodes))
	level.Store(levelSpareDisks)
	for _, n := range followers {
		if disk, ok := n.DiskSpace(); !ok || !disk.Spare {
			t.Errorf("DiskSpace of %s returned %+v, %v; want a spare disk", n.config.NodeID, disk, ok)
		}
	}
}
