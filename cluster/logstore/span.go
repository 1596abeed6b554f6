package logstore

import (
	"time"

	"github.com/hashicorp/raft"
)

// outlasted reports whether the newest append is at least Options.SegmentSpan away from the time at
// which a segment began. The caller holds writeMu.
func (s *Store) outlasted(seg *segment) bool {
	return s.opt.SegmentSpan > 0 && !seg.began.IsZero() && s.appended.Sub(seg.began).Abs() >= s.opt.SegmentSpan
}

// limitSpan precedes an append of groupSize bytes with the given time. If the last segment is too old
// for it, limitSpan starts one in a new file, and deletes the stale data that reused and free files
// hold. The caller holds writeMu.
func (s *Store) limitSpan(at time.Time, groupSize int64) error {
	if at.IsZero() {
		return nil
	}
	s.appended = at
	tail := s.segments[len(s.segments)-1]
	if tail.began.IsZero() {
		tail.began = at
	}
	if !s.outlasted(tail) || s.last == 0 {
		return nil
	}
	if err := s.Sync(); err != nil {
		return err
	}
	for len(s.free) > 0 {
		if err := s.opt.FS.Remove(s.free[0]); err != nil {
			return s.fail(err)
		}
		s.free = s.free[1:]
	}
	if err := s.startAfter(s.last, groupSize); err != nil { // replaces an empty last segment
		return s.fail(err)
	}
	return nil
}

// recoverSpan finds out when the last segment began.
func (s *Store) recoverSpan() {
	tail, index := s.segments[len(s.segments)-1], s.last
	if len(tail.entries) > 0 {
		index = max(tail.base, s.first)
	}
	// The entry that founds a cluster has no time.
	for _, i := range []uint64{index, index + 1} {
		var l raft.Log
		if tail.began.IsZero() && s.GetLog(i, &l) == nil {
			tail.began, s.appended = l.AppendedAt, l.AppendedAt
		}
	}
}
