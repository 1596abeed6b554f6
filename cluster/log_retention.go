package cluster

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// spareLogSnapshots is how many times Config.SnapshotBytes may be written before compaction has
// reacted to a filling disk.
const spareLogSnapshots = 4

const (
	defaultLogAge = 24 * time.Hour
	// expiryChecks is how often per Config.LogAge a node looks for expired entries. The first check follows
	// the start after a tenth of that interval.
	expiryChecks = 144
)

// watchLog follows the other voters' progress, and compacts the log when they have caught up, the
// disk fills or entries expire. It ends when the node closes.
func (n *Node) watchLog() {
	tick := time.NewTicker(snapshotTick)
	defer tick.Stop()
	expiryInterval := n.config.LogAge / expiryChecks
	expireAt := time.Now().Add(expiryInterval / 10)
	for {
		if time.Now().After(expireAt) {
			expireAt = time.Now().Add(expiryInterval)
			n.snapshots.owe(n.stores.ExpireLog(n.machine.applied.Load()))
		}
		n.spare.Store(new(n.spareLogSpace()))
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

// LeastSpare returns the least spare disk space, in bytes, of this node and the members that answer before
// ctx ends, and whether any of them has Report.MemoryFull.
func (n *Node) LeastSpare(ctx context.Context) (diskBytes uint64, memoryFull bool) {
	servers := n.raft.servers()
	replies := make([]reply, len(servers)+1)
	var asking sync.WaitGroup
	for i, s := range servers {
		if server := string(s.ID); server != n.server {
			asking.Go(func() { replies[i], _ = n.sendRequest(ctx, server, request{Op: opStatus}) })
		}
	}
	replies[len(servers)] = n.statusReply()
	asking.Wait()
	diskBytes = math.MaxUint64
	for _, r := range replies {
		if spare := r.extension.SpareSpace; spare != nil {
			diskBytes, memoryFull = min(diskBytes, *spare), memoryFull || r.extension.MemoryFull
		}
	}
	return diskBytes, memoryFull
}

// reportedSpare returns replyExtension.SpareSpace. An operator may have raised the disk watermark.
func (n *Node) reportedSpare(r Resources) *uint64 {
	measured := n.spare.Load()
	if measured == nil {
		return nil
	}
	raised := r.MinDiskFree - min(r.MinDiskFree, n.space.MinFree)
	spare := uint64(max(*measured, 0))
	return new(spare - 2*min(raised, spare/2))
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
