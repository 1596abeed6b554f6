package storage

import (
	"errors"
	"sort"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
)

// fullTrailingDivisor shortens the trailing log on a full disk. The rest covers the short absence of
// a follower that has no space for a snapshot.
const fullTrailingDivisor = 32

// retainedLog compacts the log less than Raft requests. Raft counts entries, whose sizes vary a
// millionfold. retainedLog keeps:
//
//   - All entries after the oldest retained snapshot, which is the fallback if the newest is
//     unreadable (rule 16).
//   - The entry at that snapshot's index, whose term Raft needs to replicate to a follower that
//     installed the snapshot.
//   - A minimum number of trailing bytes, so that the entries written during a follower's snapshot
//     install are still available afterwards. A disk without space keeps only a part, because they
//     may be more than its reserve.
type retainedLog struct {
	raft.LogStore
	snapshots   *snapshotstore.Store
	segments    *logstore.Store
	trailing    int64       // minimum bytes of log to retain
	missingTail atomic.Bool // Raft's last index is beyond the stored log; cleared by the next append
}

// GetLog substitutes a term-0 no-op for an entry that Raft believes it has but that is not stored.
// The no-op conflicts with any leader's entry, so Raft replaces it.
func (l *retainedLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) && l.missingTail.Load() {
		*log = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}

func (l *retainedLog) StoreLogs(logs []*raft.Log) error {
	l.missingTail.Store(false) // clear the flag before any of the new entries can be applied
	return l.LogStore.StoreLogs(logs)
}

// IsMonotonic returns true for every store type, so that Raft empties the log after a snapshot
// install. The earlier entries may belong to a divergent history.
func (l *retainedLog) IsMonotonic() bool { return true }

// DeleteRange limits a prefix compaction to the retention rules, and passes a suffix truncation
// through. After a snapshot install, Raft deletes the whole log but still counts the entries beyond
// the snapshot. Those entries are kept; the next append removes them if they conflict.
func (l *retainedLog) DeleteRange(lo, hi uint64) error {
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	list, err := l.snapshots.List()
	if err != nil {
		return err
	}
	if hi == last {
		if len(list) > 0 && list[0].Index >= lo {
			hi = min(hi, list[0].Index)
		}
		return l.LogStore.DeleteRange(lo, hi)
	}
	end := hi + 1 // an exclusive bound, so that lowering it to a snapshot's index cannot underflow
	for _, s := range list {
		end = min(end, s.Index)
	}
	if end = l.keepTrailing(lo, end); end <= lo {
		return nil
	}
	return l.LogStore.DeleteRange(lo, end-1)
}

// keepTrailing lowers end, the exclusive bound of a compaction, until at least l.trailing bytes of
// log would remain. For an empty log, lo is 0, and Raft may still pass a higher end.
func (l *retainedLog) keepTrailing(lo, end uint64) uint64 {
	if l.segments == nil || end <= lo {
		return end
	}
	trailing := l.trailing
	if l.segments.OutOfSpace() {
		trailing /= fullTrailingDivisor
	}
	return lo + uint64(sort.Search(int(end-lo), func(i int) bool { return l.segments.BytesSince(lo+uint64(i)) < trailing }))
}
