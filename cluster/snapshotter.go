package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storage"
)

const (
	snapshotTick = 250 * time.Millisecond
	// reclaimDelay is the wait before a second snapshot after the state has shrunk. Two snapshots
	// are retained, so the deleted data stays on disk until the older one is replaced.
	reclaimDelay = 10 * time.Second
	// gcThreshold is the number of log bytes that a snapshot must cover to force a garbage
	// collection. The heap would otherwise double before the memory of those entries is reused, and
	// the page faults on fresh memory cost more than all other work on a large message.
	gcThreshold = 32 << 20
	// maxBurstWait is how long a snapshot waits for a burst of messages to be consumed.
	maxBurstWait = 30 * time.Second
	// verifyLogTimeout limits how long a stopping node reads its log.
	verifyLogTimeout = 2 * time.Second
)

// snapshotter decides when to take snapshots and keeps statistics about the last one. It goes by
// bytes and age, whereas Raft would count entries. It is safe for concurrent use.
type snapshotter struct {
	log          *slog.Logger
	maxLogBytes  int64                       // Config.SnapshotBytes
	maxAge       time.Duration               // Config.SnapshotAge
	logBytes     *atomic.Int64               // log bytes applied since the last snapshot began
	report       func() Report               // the state machine's status
	raftSnapshot func(context.Context) error // makes Raft take a snapshot
	newest       func() (uint64, error)      // the last index of the newest stored snapshot
	incomplete   func() bool                 // messages are missing, so a snapshot would fail

	outdated atomic.Bool  // a snapshot is due because the feature level rose
	lost     atomic.Bool  // a snapshot is due because a corrupt one was set aside
	running  atomic.Int32 // calls of take
	awaited  atomic.Int32 // calls of Node.Snapshot

	mu       sync.Mutex    // guards the fields below
	index    uint64        // last index of the last snapshot
	at       time.Time     // when the last snapshot finished, or when the node started
	took     time.Duration // how long the last snapshot took
	taken    uint64        // snapshots taken by this process
	owed     int           // snapshots to take even if nothing changes
	failures uint64        // snapshots that failed in this process
	failure  error         // why the last snapshot failed; nil if it succeeded
	waiting  time.Time     // when the next snapshot began to wait for a burst; zero if it has not
	// The state's size at the last snapshot and at the one before, which are both retained.
	stateBytes, prevStateBytes uint64
}

// run takes a snapshot whenever one is due, until ctx ends. It calls onTick before each check.
func (s *snapshotter) run(ctx context.Context, onTick func()) {
	tick := time.NewTicker(snapshotTick)
	defer tick.Stop()
	var retryAt time.Time
	failed := false // the last snapshot failed, so it must be retried
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		onTick()
		bytes := s.logBytes.Load()
		if time.Now().Before(retryAt) || !s.lost.Swap(false) && !failed && !s.isDue(bytes) {
			continue
		}
		err := s.take(ctx)
		if failed = err != nil; failed {
			s.log.Warn("failed to take a snapshot", "error", err)
			retryAt = time.Now().Add(10 * time.Second)
			s.logBytes.Add(bytes)
			continue
		}
		if bytes >= 2*s.maxLogBytes { // as after catching up; the previous snapshot keeps that log
			s.owe(1)
		}
		if bytes >= gcThreshold {
			runtime.GC()
		}
	}
}

// isDue reports whether to take a snapshot, given the log bytes applied since the last one. A
// shrinking state also counts: acknowledging a backlog writes very little log, but its messages
// stay on disk until the snapshots that hold them are replaced. An upload in progress postpones a
// snapshot, which would write it again and free none of it.
func (s *snapshotter) isDue(bytes int64) bool {
	threshold := uint64(s.maxLogBytes)
	state := s.report()
	stateBytes := state.Bytes
	s.mu.Lock()
	defer s.mu.Unlock()
	since := time.Since(s.at)
	switch {
	case s.outdated.Load(), state.SnapshotDue && bytes > 0:
		return true
	case bytes > 0 && since >= s.maxAge:
		return true
	case bytes >= max(s.maxLogBytes, 2*int64(state.Unfinished)):
		return !s.waitsForBurst(uint64(bytes), state)
	case stateBytes+max(threshold, s.stateBytes/4) <= s.stateBytes:
		return true
	case s.owed > 0 && since >= reclaimDelay && !s.incomplete():
		return true
	default:
		return (state.Reclaimable || s.stateBytes+threshold <= s.prevStateBytes) && since >= reclaimDelay
	}
}

// waitsForBurst reports whether to postpone a snapshot because most of the log's messages are still
// queued. The snapshot would write them a second time, which is needless if they are consumed soon.
// A backlog that was already growing at the last snapshot is not a burst. The caller holds mu.
func (s *snapshotter) waitsForBurst(logBytes uint64, state Report) bool {
	growth := state.Bytes - min(state.Bytes, s.stateBytes)
	wasGrowing := s.stateBytes >= s.prevStateBytes+uint64(s.maxLogBytes)/2
	if growth < logBytes/2 || max(growth, logBytes) >= state.BurstBytes || wasGrowing {
		return false
	}
	if s.waiting.IsZero() {
		s.waiting = time.Now()
	}
	return time.Since(s.waiting) < maxBurstWait
}

// take takes a snapshot now. It is not an error if nothing was applied since the last one.
func (s *snapshotter) take(ctx context.Context) (err error) {
	s.running.Add(1)
	defer s.running.Add(-1)
	if s.outdated.Load() {
		defer func() { s.outdated.Store(err != nil) }()
	}
	began, stateBytes := time.Now(), s.report().Bytes
	before, listErr := s.newest()
	err = s.raftSnapshot(ctx)
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	if err != nil {
		if now, _ := s.newest(); listErr == nil && now > before {
			return nil // a snapshot from the leader has replaced the state that this one captured
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failure = err
		s.failures++
		return err
	}
	index, err := s.newest()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure, s.waiting = nil, time.Time{}
	s.index, s.at, s.took = index, time.Now(), time.Since(began)
	s.taken++
	s.owed = max(s.owed-1, 0)
	s.stateBytes, s.prevStateBytes = stateBytes, s.stateBytes
	return err
}

// freesMemorySoon reports whether the state needs a snapshot that is running, or will start without
// further entries.
func (s *snapshotter) freesMemorySoon() bool {
	return (s.logBytes.Load() > 0 || s.running.Load() > 0) && s.err() == nil && s.report().SnapshotDue
}

// owe makes a number of snapshots due, reclaimDelay apart, even if nothing is applied.
func (s *snapshotter) owe(snapshots int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed = max(s.owed, snapshots)
}

// replaceRetained makes snapshots due until none of the retained ones is left. After an install,
// those keep the files of the previous state, and possibly a second copy of the messages.
func (s *snapshotter) replaceRetained() { s.owe(storage.RetainedSnapshots) }

// lastIndex returns the last index of the last snapshot.
func (s *snapshotter) lastIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index
}

// err returns why the last snapshot failed, or nil.
func (s *snapshotter) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil {
		return nil
	}
	return fmt.Errorf("the last snapshot failed, and the log grows until one succeeds: %w", s.failure)
}

// fillStats sets the snapshot fields of stats.
func (s *snapshotter) fillStats(stats *Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.SnapshotIndex, stats.SnapshotTook, stats.Snapshots = s.index, s.took, s.taken
	stats.SnapshotAge, stats.SnapshotFailures = time.Since(s.at), s.failures
}

// Snapshot takes a snapshot now.
func (n *Node) Snapshot() error {
	n.snapshots.awaited.Add(1)
	defer n.snapshots.awaited.Add(-1)
	return n.snapshots.take(n.ctx)
}

// SnapshotIsUrgent reports whether something waits for the running snapshot: a call of Snapshot or
// Close, or enough log for the next one.
func (n *Node) SnapshotIsUrgent() bool {
	select {
	case <-n.stopping:
		return true
	default:
		return n.snapshots.awaited.Load() > 0 || n.snapshots.logBytes.Load() >= n.snapshots.maxLogBytes
	}
}

// snapshotBeforeStop lets the only voter save what may be intact only in its memory. It takes a
// snapshot if one is due, as after corruption of a message file, or if the log is corrupt. It returns
// an error if the next start would need a corrupt log entry.
func (n *Node) snapshotBeforeStop(ctx context.Context) error {
	if len(n.Voters()) != 1 || n.raft.State() != raft.Leader || ctx.Err() != nil {
		return nil
	}
	verifying, cancel := context.WithTimeout(ctx, verifyLogTimeout)
	defer cancel()
	corrupt, unreadable := n.stores.VerifyLog(verifying, n.snapshots.lastIndex())
	if unreadable != nil {
		n.log.Error("the log is unreadable; taking a snapshot before stopping", "error", unreadable)
	} else if !n.snapshots.report().SnapshotDue {
		return nil
	}
	if err := n.snapshots.take(ctx); err != nil {
		n.log.Error("failed to take a snapshot before stopping", "error", err)
		if corrupt {
			return fmt.Errorf("%w, and the snapshot to replace it failed: %w; check the data directory with "+
				"'warren recover --dry-run'", unreadable, err)
		}
	}
	return nil
}

// maintainSnapshots runs before each check for a due snapshot. It releases the log retained for
// followers that no longer need it, and stores a raised feature level.
func (n *Node) maintainSnapshots() {
	newest := n.snapshots.lastIndex()
	n.transport.ExpireLeases(n.Leadership().Term, newest)
	// An error usually means a full disk. The next tick retries.
	if err := n.recordFeatureLevel(); err != nil {
		n.log.Debug("failed to store the feature level", "error", err)
	}
}
