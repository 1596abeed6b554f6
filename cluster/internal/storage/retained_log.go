package storage

import (
	"errors"
	"math"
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
//   - A number of trailing bytes behind the newest snapshot, for followers and other readers. A disk
//     without space keeps only a part, because they may be more than its reserve.
//   - The entries that another voter lacks, while they are smaller than the snapshot that it would
//     receive instead.
//   - All entries after a snapshot that is leased for a follower.
//
// Beyond minTrailing and leaseMargin, the last three take only spare disk space. The trailing bytes
// and the entries that a voter lacks end when they expire; see Stores.ExpireLog.
type retainedLog struct {
	raft.LogStore
	snapshots   *snapshotstore.Store
	segments    *logstore.Store
	missingTail atomic.Bool // Raft's last index is beyond the stored log; cleared by the next append

	trailing, minTrailing int64 // bytes
	segmentBytes          int64
	leaseMargin           int64        // bytes by which leases may exceed the spare space, so that they yield last
	spareSpace            func() int64 // Options.SpareSpace
	positions             voterPositions
	newest                atomic.Pointer[raft.SnapshotMeta]
	compactable           atomic.Uint64 // neither Raft nor a snapshot needs the entries before this index
	expired               atomic.Uint64 // the entries before this index are too old
	leased                atomic.Bool   // a lease keeps an old snapshot, which may lower compactable
}

// listSnapshots lists the snapshots, and remembers the newest.
func (l *retainedLog) listSnapshots() ([]*raft.SnapshotMeta, error) {
	list, err := l.snapshots.List()
	if len(list) > 0 {
		l.newest.Store(list[0])
	}
	return list, err
}

// newestSnapshot returns the zero value if there is none.
func (l *retainedLog) newestSnapshot() raft.SnapshotMeta {
	if meta := l.newest.Load(); meta != nil {
		return *meta
	}
	return raft.SnapshotMeta{}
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
	list, err := l.listSnapshots()
	if err != nil {
		return err
	}
	if hi == last {
		if len(list) > 0 && list[0].Index >= lo {
			hi = min(hi, list[0].Index)
		}
		return l.LogStore.DeleteRange(lo, hi)
	}
	return l.compact(lo, l.updateCompactable(list, lo, hi+1))
}

// updateCompactable stores and returns the first index that a snapshot needs, or end if that is lower.
// A leased snapshot counts only while the disk has space and the log, from first, continues from it.
func (l *retainedLog) updateCompactable(snapshots []*raft.SnapshotMeta, first, end uint64) uint64 {
	for i, s := range snapshots {
		if i < RetainedSnapshots || first <= s.Index+1 && l.spareSpace() >= -l.leaseMargin {
			end = min(end, s.Index)
		}
	}
	l.compactable.Store(end)
	l.leased.Store(len(snapshots) > RetainedSnapshots)
	return end
}

// CompactLog removes the entries that the last snapshot left, and that are no longer retained.
func (s *Stores) CompactLog() error {
	if s.segments == nil {
		return nil
	}
	first, err := s.segments.FirstIndex()
	if err != nil {
		return err
	}
	l := s.retained
	if l.leased.Load() {
		if list, _ := l.snapshots.List(); len(list) > 0 {
			l.updateCompactable(list, first, list[0].Index)
		}
	}
	return l.compact(first, l.compactable.Load())
}

// SpaceForLeases returns Options.SpareSpace, or an unlimited space while no lease keeps an old snapshot.
func (s *Stores) SpaceForLeases() int64 {
	if !s.retained.leased.Load() {
		return math.MaxInt64
	}
	return s.retained.spareSpace()
}

// compact removes those of the entries in [first, end) that are not retained. For an empty log, first
// is 0, and Raft may still pass a higher end.
func (l *retainedLog) compact(first, end uint64) error {
	if l.segments != nil {
		last, _ := l.segments.LastIndex() // an install empties the log itself
		if end = min(end, last); first < end {
			end = max(l.firstRetained(first, end), min(l.expired.Load(), end))
		}
	}
	if first == 0 || end <= first {
		return nil
	}
	return l.LogStore.DeleteRange(first, end-1)
}

// firstRetained returns the first index to keep, between first and end.
func (l *retainedLog) firstRetained(first, end uint64) uint64 {
	snapshot := l.newestSnapshot()
	behind := func(index uint64) int64 { return l.segments.BytesBetween(index, snapshot.Index) }
	keeping := func(bytes int64) uint64 {
		return first + uint64(sort.Search(int(end-first), func(i int) bool { return behind(first+uint64(i)) < bytes }))
	}
	if l.segments.OutOfSpace() {
		return keeping(l.minTrailing / fullTrailingDivisor)
	}
	required, wanted := keeping(l.minTrailing), keeping(l.trailing)
	for _, index := range l.positions.indexes() {
		if index >= first && index < wanted && behind(index) <= snapshot.Size {
			wanted = index
		}
	}
	if wanted < required {
		if spare := l.spareSpace(); spare < 0 { // only whole segments are freed
			wanted = max(wanted, keeping(behind(first)+spare-l.segmentBytes))
		}
	}
	return min(wanted, required)
}
