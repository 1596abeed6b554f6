package storage

import (
	"context"
	"errors"
	"io"
	"os"
	"path"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/entrypool"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/cluster/watchdog"
	"github.com/warrenmq/warren/fsm/store/segment"
)

const (
	// RetainedSnapshots is the number of snapshots kept. The older one is the fallback if the
	// newest is unreadable.
	RetainedSnapshots = 2
	// logCacheEntries is small because each entry is a whole batch of commands.
	logCacheEntries = 64
	// OpSync is the operation name that Options.Observe receives for an fsync of the segmented log.
	OpSync = "Sync"
	// probeFile exists in the data directory while ProbeDisk runs.
	probeFile = "probe.tmp"
)

// Stores holds a node's open Raft stores. The watchdog monitors the log and the stable store.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots *snapshotstore.Store
	Entries   entrypool.Pool // stays empty with bolt

	opt       Options
	leaderLog *leaderLog      // the same as Log; nil with bolt
	retained  *retainedLog    // the log layer that limits compaction; wrapped by Log
	segments  *logstore.Store // nil with bolt
	watchdog  *watchdog.Watchdog
	closers   []io.Closer // in order of opening
	lost      error       // what is missing from the restored state
}

// Incomplete returns an error describing the data that the state machine could not restore during
// Open, or nil.
func (s *Stores) Incomplete() error { return s.lost }

// RaftStarted tells the watchdog that Raft is running, so that it withholds the store errors on
// which Raft would panic.
func (s *Stores) RaftStarted() { s.watchdog.Run() }

// RunSyncer fsyncs a leader's entries in the background until done is closed. With a bolt log it
// returns immediately.
func (s *Stores) RunSyncer(done <-chan struct{}) {
	if s.leaderLog != nil {
		s.leaderLog.syncLoop(done)
	}
}

// FirstIndex returns the first index in the log, or 0 if the log is empty.
func (s *Stores) FirstIndex() (uint64, error) { return s.Log.FirstIndex() }

// HasDurableEntry reports whether the log holds the given entry, and waits for its fsync if so.
func (s *Stores) HasDurableEntry(index, term uint64) bool {
	var entry raft.Log
	return s.Log.GetLog(index, &entry) == nil && entry.Term == term && s.WaitSynced(index)
}

// SetMissingTail sets whether Raft's last index is beyond the stored log. Until the next append,
// missing entries then read as placeholders that conflict with any leader's entries.
func (s *Stores) SetMissingTail(missing bool) { s.retained.missingTail.Store(missing) }

// NewestSnapshot returns the last index of the newest snapshot, or 0 if there is none.
func (s *Stores) NewestSnapshot() (uint64, error) {
	meta, err := s.NewestSnapshotMeta()
	return meta.Index, err
}

// NewestSnapshotMeta describes the newest snapshot. It returns the zero value if there is none.
func (s *Stores) NewestSnapshotMeta() (raft.SnapshotMeta, error) {
	list, err := s.Snapshots.List()
	if err != nil || len(list) == 0 {
		return raft.SnapshotMeta{}, err
	}
	return *list[0], nil
}

// Synced returns the highest index, up to the given one, that is fsynced locally.
func (s *Stores) Synced(index uint64) uint64 {
	if s.leaderLog == nil {
		return index
	}
	return s.leaderLog.segments.Synced(index)
}

// WaitSynced returns true once the entry at index is fsynced locally. After a store failure it
// waits until the node is disconnected from its peers and returns false. The entry must not be
// applied then, because the watchdog may have given Raft a no-op in place of an unreadable entry.
func (s *Stores) WaitSynced(index uint64) bool {
	if s.watchdog.Err() == nil && (s.leaderLog == nil || s.leaderLog.waitSynced(index) == nil) {
		return true
	}
	s.watchdog.Hold()
	return false
}

// OldestOperation returns the longest-running disk operation of the log or the stable store, and
// how long it has been running. The duration is zero if there is none.
func (s *Stores) OldestOperation() (op string, running time.Duration) { return s.watchdog.Oldest() }

// ProbeDisk writes and fsyncs a temporary file, because an idle disk may be stalled unnoticed. The
// watchdog times it like an operation of the log, but an error does not fail the node.
func (s *Stores) ProbeDisk() error {
	name := path.Join(s.opt.DataDir, probeFile)
	return s.watchdog.Part("sync "+name, func() error {
		f, err := s.opt.Files.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		if _, err = f.Write([]byte{0}); err == nil {
			err = f.Sync()
		}
		return errors.Join(err, f.Close(), s.opt.Files.Remove(name))
	})
}

// LogBytes returns the size of the segmented log, or 0 for a bolt log.
func (s *Stores) LogBytes() int64 {
	if s.segments == nil {
		return 0
	}
	return s.segments.Size()
}

// VerifyLog reads the entries after index from disk until ctx ends, and returns the first error and
// whether it is corruption. It does nothing with bolt, which has no checksums.
func (s *Stores) VerifyLog(ctx context.Context, index uint64) (corrupt bool, err error) {
	if s.segments == nil {
		return false, nil
	}
	last, err := s.segments.LastIndex()
	s.segments.Uncache(last)
	for ; err == nil && index < last && ctx.Err() == nil; index++ {
		if err = s.segments.GetLog(index+1, new(raft.Log)); errors.Is(err, raft.ErrLogNotFound) {
			err = nil // a snapshot has replaced the entry
		}
	}
	return isLogCorruption(err), err
}

// Locate returns the position of an entry's data, which is zero with a bolt log.
func (s *Stores) Locate(index uint64) segment.Position {
	if s.segments == nil {
		return segment.Position{}
	}
	return s.segments.Locate(index)
}

// Applied lets the memory of an applied entry be reused, unless the state machine has retained it.
func (s *Stores) Applied(l *raft.Log, retained bool) {
	s.Entries.Applied(l, retained, s.segments.Uncache)
}

// closeLast closes the most recently opened store.
func (s *Stores) closeLast() error {
	last := len(s.closers) - 1
	c := s.closers[last]
	s.closers = s.closers[:last]
	return c.Close()
}

// Close closes the stores in reverse order of opening and stops the watchdog.
func (s *Stores) Close() error {
	var errs []error
	for i := len(s.closers) - 1; i >= 0; i-- {
		errs = append(errs, s.closers[i].Close())
	}
	if s.watchdog != nil {
		s.watchdog.Close()
	}
	return errors.Join(errs...)
}
