package storage

import (
	"sort"
	"time"

	"github.com/hashicorp/raft"
)

// segmentsPerAge is the number of segments in which a log with little traffic stores Options.LogAge.
// Only whole segments leave the disk.
const segmentsPerAge = 24

// ExpireLog lets compaction drop the entries that are older than Options.LogAge, as soon as the retained
// snapshots cover them. It returns the number of snapshots that this still needs. applied is the index
// of the last applied command, which never expires because readers of the log continue after it.
func (s *Stores) ExpireLog(applied uint64) (snapshots int) {
	first, err := s.FirstIndex()
	if s.opt.LogAge == 0 || err != nil || first == 0 || first >= applied || !s.hasExpired(first, applied) {
		return 0
	}
	end := first + uint64(sort.Search(int(applied-first), func(i int) bool {
		return !s.hasExpired(first+uint64(i), applied)
	}))
	s.retained.expired.Store(end)
	list, err := s.Snapshots.List()
	if err != nil {
		return 0
	}
	snapshots = RetainedSnapshots
	for _, snapshot := range list {
		if snapshot.Index >= end {
			snapshots--
		}
	}
	return max(snapshots, 0)
}

// hasExpired reports whether an entry is older than Options.LogAge. One that is unreadable or has no time
// counts like the next, up to last. A time far in the future comes from a wrong clock, and must not
// keep the log.
func (s *Stores) hasExpired(index, last uint64) bool {
	for ; index <= last; index++ {
		var entry raft.Log
		if s.ReadApplied(index, &entry) == nil && !entry.AppendedAt.IsZero() {
			return time.Since(entry.AppendedAt).Abs() >= s.opt.LogAge
		}
	}
	return false
}
