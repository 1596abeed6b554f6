package cluster

import (
	"math"
	"slices"
	"time"
)

// spareLogSnapshots is how many times Config.SnapshotBytes may be written before compaction has
// reacted to a filling disk.
const spareLogSnapshots = 4

// watchLog follows the other voters' progress, and compacts the log when they have caught up or the
// disk fills. It ends when the node closes.
func (n *Node) watchLog() {
	tick := time.NewTicker(snapshotTick)
	defer tick.Stop()
	for {
		others := slices.DeleteFunc(n.Voters(), func(v string) bool { return v == n.server })
		for _, server := range n.stores.TrackVoters(others) {
			n.spawn(func() { n.askPosition(server) })
		}
		select {
		case <-tick.C:
			_ = n.stores.CompactLog() // the watchdog fails the node
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) askPosition(server string) {
	r, err := n.sendRequest(n.ctx, server, request{Op: opStatus})
	if r.extension.StorageProblem != "" {
		r.LastIndex = 0 // retain nothing, because a snapshot takes less of its space than the log
	}
	n.stores.RecordVoter(server, err == nil, r.AppliedIndex, r.LastIndex)
}

// spareLogSpace implements storage.Options.SpareSpace. The log stays clear of twice
// DiskPolicy.MinFree, where publishers are throttled.
func (n *Node) spareLogSpace() int64 {
	const unlimited = math.MaxInt64 / 4
	c := &n.config
	if c.DiskFree == nil {
		return unlimited
	}
	free, err := c.DiskFree()
	if err != nil {
		return unlimited
	}
	floor := 2*n.space.MinFree + uint64(spareLogSnapshots*c.SnapshotBytes+c.SegmentBytes) + n.installs.needed()
	return int64(min(free, unlimited)) - int64(min(floor, unlimited))
}
