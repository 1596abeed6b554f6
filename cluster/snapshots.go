package cluster

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	snapshotTick = 250 * time.Millisecond
	// reclaimDelay is the wait before a second snapshot after the state has shrunk. Two snapshots
	// are retained, so the deleted data stays on disk until the older one is replaced.
	reclaimDelay = 10 * time.Second
	// gcThreshold is the number of log bytes covered by a snapshot from which a garbage collection
	// is forced. The heap would otherwise double before their memory is reused, and first-touch
	// page faults cost more than all other work on a large message.
	gcThreshold = 32 << 20
)

// snapshotter decides when to take snapshots and keeps statistics about the last one.
type snapshotting struct {
	outdated atomic.Bool // a snapshot is due because the feature level rose

	mu    sync.Mutex // guards the fields below
	index uint64
	at    time.Time
	took  time.Duration
	taken uint64
	// The state's size in bytes at the last snapshot and at the one before, which are both
	// retained.
	bytes, before uint64
}

// run takes a snapshot whenever one is due, until ctx ends. It calls onTick before each check.
func (n *Node) keepSnapshots() {
	tick := time.NewTicker(snapshotTick)
	defer tick.Stop()
	var retryAt time.Time
	failed := false // a failed snapshot stays due
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		n.endFollowUps()
		// An error usually means a full disk. The next tick retries.
		if err := n.recordFeatureLevel(); err != nil {
			n.log.Debug("failed to store the feature level", "error", err)
		}
		bytes := n.machine.logBytes.Load()
		if !failed && !n.snapshotDue(bytes) || time.Now().Before(retryAt) {
			continue
		}
		err := n.Snapshot()
		if failed = err != nil; failed {
			n.log.Warn("failed to take a snapshot", "error", err)
			retryAt = time.Now().Add(10 * time.Second)
			n.machine.logBytes.Add(bytes)
		} else if bytes >= gcThreshold {
			runtime.GC()
		}
	}
}

// maintainSnapshots runs before each check for a due snapshot. It releases the log retained for
// followers that no longer need it, and stores a raised feature level.
func (n *Node) endFollowUps() {
	n.snap.mu.Lock()
	newest := n.snap.index
	n.snap.mu.Unlock()
	n.transport.ExpireLeases(n.Leadership().Term, newest)
}

// isDue reports whether to take a snapshot, given the log bytes applied since the last one. A
// shrinking state also counts: acknowledging a backlog writes very little log, but its messages
// stay on disk until the snapshots that hold them are replaced.
func (n *Node) snapshotDue(bytes int64) bool {
	threshold := uint64(n.config.SnapshotBytes)
	state := n.stateReport()
	stateBytes := state.Bytes
	n.snap.mu.Lock()
	defer n.snap.mu.Unlock()
	since := time.Since(n.snap.at)
	switch {
	case n.snap.outdated.Load(), state.SnapshotDue && bytes > 0:
		return true
	case bytes >= n.config.SnapshotBytes, bytes > 0 && since >= n.config.SnapshotAge:
		return true
	case stateBytes+max(threshold, n.snap.bytes/4) <= n.snap.bytes:
		return true
	default:
		return n.snap.bytes+threshold <= n.snap.before && since >= reclaimDelay
	}
}

func (n *Node) stateReport() Report {
	if n.config.Report == nil {
		return Report{}
	}
	return n.config.Report()
}

// Snapshot takes a snapshot now.
func (n *Node) Snapshot() error { return n.snapshot(n.ctx) }

func (n *Node) snapshot(ctx context.Context) (err error) {
	if n.snap.outdated.Load() {
		defer func() { n.snap.outdated.Store(err != nil) }()
	}
	began, stateBytes := time.Now(), n.stateReport().Bytes
	err = n.callRaft(ctx, func() raft.Future { return n.raft.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	if err != nil {
		return err
	}
	index, err := n.stores.NewestSnapshot()
	n.snap.mu.Lock()
	defer n.snap.mu.Unlock()
	n.snap.index, n.snap.at, n.snap.took = index, time.Now(), time.Since(began)
	n.snap.taken++
	n.snap.bytes, n.snap.before = stateBytes, n.snap.bytes
	return err
}
