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
	// releaseAfter is how long after a snapshot of a state that had become smaller the next one replaces the older one
	// of the two, which keeps on disk what is gone.
	releaseAfter = 10 * time.Second
	// collectAfter is how many bytes of log a snapshot must have taken over for their memory to be collected at once: the heap would grow to twice
	// its size first, and memory that is touched for the first time costs more than all else that is done with a large message.
	collectAfter = 32 << 20
)

// snapshotting is when the last snapshot was taken and what it cost.
type snapshotting struct {
	outdated atomic.Bool // a snapshot is due because the feature level rose

	mu    sync.Mutex // guards what follows
	index uint64
	at    time.Time
	took  time.Duration
	taken uint64
	// Bytes of the state at the last snapshot and at the one before it, the two that are kept.
	bytes, before uint64
}

// keepSnapshots takes a snapshot after so many bytes of log or so much time, if anything happened. raft itself would
// count entries.
func (n *Node) keepSnapshots() {
	tick := time.NewTicker(snapshotTick)
	defer tick.Stop()
	var again time.Time
	failed := false // what was due stays due
	for {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
		n.endFollowUps()
		if err := n.recordFeatureLevel(); err != nil { // on a full disk; retried at the next tick
			n.log.Debug("failed to store the feature level", "error", err)
		}
		bytes := n.machine.bytes.Load()
		if !failed && !n.snapshotDue(bytes) || time.Now().Before(again) {
			continue
		}
		err := n.Snapshot()
		if failed = err != nil; failed {
			n.log.Warn("taking a snapshot failed", "error", err)
			again = time.Now().Add(10 * time.Second)
			n.machine.bytes.Add(bytes)
		} else if bytes >= collectAfter {
			runtime.GC()
		}
	}
}

// endFollowUps lets go of the log that is kept for followers that no longer need it.
func (n *Node) endFollowUps() {
	n.snap.mu.Lock()
	newest := n.snap.index
	n.snap.mu.Unlock()
	n.transport.followUps.end(n.Leadership().Term, newest)
}

// snapshotDue reports whether it is time for a snapshot, so many bytes of log after the last one. Acknowledging a
// backlog takes next to no log: what snapshots still keep of it on disk counts too.
func (n *Node) snapshotDue(bytes int64) bool {
	least := uint64(n.config.SnapshotBytes)
	state := n.stateReport()
	held := state.Bytes
	n.snap.mu.Lock()
	defer n.snap.mu.Unlock()
	since := time.Since(n.snap.at)
	switch {
	case n.snap.outdated.Load(), state.SnapshotDue && bytes > 0:
		return true
	case bytes >= n.config.SnapshotBytes, bytes > 0 && since >= n.config.SnapshotAge:
		return true
	case held+max(least, n.snap.bytes/4) <= n.snap.bytes:
		return true
	default:
		return n.snap.bytes+least <= n.snap.before && since >= releaseAfter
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
	began, held := time.Now(), n.stateReport().Bytes
	err = n.wait(ctx, func() raft.Future { return n.raft.Snapshot() })
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	if err != nil {
		return err
	}
	index, err := n.stores.newestSnapshot()
	n.snap.mu.Lock()
	defer n.snap.mu.Unlock()
	n.snap.index, n.snap.at, n.snap.took = index, time.Now(), time.Since(began)
	n.snap.taken++
	n.snap.bytes, n.snap.before = held, n.snap.bytes
	return err
}
