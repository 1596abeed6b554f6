package flow

import (
	"testing"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

type judgedNode struct {
	Node
	disk cluster.DiskSpace
}

func (n judgedNode) DiskSpace() (cluster.DiskSpace, bool) { return n.disk, true }

func TestSpareDiskDelaysNoPublisher(t *testing.T) {
	type effect struct {
		blocks, throttles bool
		backlog           uint64
	}
	for name, c := range map[string]struct {
		disk            cluster.DiskSpace
		free, unwritten uint64
		want            effect
	}{
		"low and needed":       {cluster.DiskSpace{}, 150, 0, effect{false, true, 7}},
		"low and spare":        {cluster.DiskSpace{Spare: true}, 150, 0, effect{false, false, 7}},
		"spare, low on memory": {cluster.DiskSpace{Spare: true}, 150, 200, effect{true, true, 7}},
		"full and needed":      {cluster.DiskSpace{Full: true}, 110, 0, effect{true, true, 7}},
		"full and spare":       {cluster.DiskSpace{Full: true, Spare: true}, 0, 200, effect{}},
	} {
		controller := newController(Watermarks{
			DiskFree: func() (uint64, error) { return c.free, nil }, MinDiskFree: 100,
			Unwritten: func() uint64 { return c.unwritten }, MaxUnwritten: 100,
			Backlog: func() uint64 { return 7 }, Budget: 1000,
		})
		controller.node, controller.featureLevel = judgedNode{disk: c.disk}, func() uint16 { return fsm.LevelBudgets }
		p := controller.measureLocal(new(usageRates))
		if got := (effect{p.reason != "", p.near, p.backlog}); got != c.want || !p.nearDisk {
			t.Errorf("%s: got %+v, want %+v", name, p, c.want)
		}
	}
}
