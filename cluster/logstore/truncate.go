package logstore

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	shared "github.com/warrenmq/warren/fsm/store/segment"
)

// maxRemovalsPerStep limits how many segments are removed while appends are blocked. Each removal
// may take 10 ms, and there can be hundreds after a follower has received a large snapshot.
const maxRemovalsPerStep = 16

// DeleteRange durably deletes the entries from min to max inclusive. The range must be a prefix or
// a suffix of the log.
func (s *Store) DeleteRange(min, max uint64) error {
	for {
		if more, err := s.deleteRange(min, max); err != nil || !more {
			return err
		}
	}
}

// deleteRange performs one step of DeleteRange and reports whether more entries remain to be
// deleted.
func (s *Store) deleteRange(min, max uint64) (more bool, err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.Sync(); err != nil {
		return false, err
	}
	first, last := s.first, s.last
	switch {
	case first == 0 || max < first || min > last || min > max:
		return false, nil
	case min <= first && max >= last:
		err = s.deleteAll(first)
	case min <= first:
		more, err = s.deletePrefix(max + 1)
	case max >= last:
		err = s.startAfter(min-1, 0)
	default:
		return false, fmt.Errorf("raft log: cannot delete entries %d to %d from the middle of the log (%d to %d)", min, max, first, last)
	}
	if err != nil {
		return false, s.fail(err)
	}
	return more, nil
}

// Reset durably empties the log when a snapshot covers all entries before next. The next append may
// start at any index.
func (s *Store) Reset(next uint64) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.Sync(); err != nil {
		return err
	}
	var complete uint64
	if next > 0 {
		complete = next - 1
	}
	if err := s.startSegment(nil, 0, 0, complete); err != nil {
		return s.fail(err)
	}
	return nil
}

// deleteAll deletes all entries; first is the index of the first one. The new mark requires the
// next Open to find a snapshot that covers both the entries before first and the newest snapshot's
// index, since all of those were acknowledged. Later entries are not required, because Raft empties
// the log when they conflict with the leader's.
func (s *Store) deleteAll(first uint64) error {
	complete := max(first-1, s.opt.SnapshotIndex)
	if s.opt.NewestSnapshot != nil {
		newest, err := s.opt.NewestSnapshot()
		if err != nil {
			return err
		}
		complete = max(complete, newest)
	}
	return s.startSegment(nil, 0, 0, complete)
}

// deletePrefix deletes the entries before first. It removes at most maxRemovalsPerStep segments and
// reports whether more remain.
func (s *Store) deletePrefix(first uint64) (more bool, err error) {
	drop := 0
	for drop < len(s.segments)-1 && (len(s.segments[drop].entries) == 0 || s.segments[drop].lastIndex() < first) {
		if drop == maxRemovalsPerStep {
			first, more = s.segments[drop-1].next(), true
			break
		}
		drop++
	}
	s.markMu.Lock()
	m := s.mark // the stored mark may lag, so update it to cover the remaining entries
	m.complete, m.tailEnd = s.complete, uint64(s.synced)
	m.first, m.head = first, s.segments[drop].generation
	err = s.writeMark(m)
	s.markMu.Unlock()
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	removed := s.segments[:drop:drop]
	s.segments = append([]*segment(nil), s.segments[drop:]...)
	s.first = first
	s.trimCache(first, s.last)
	s.mu.Unlock()
	return more, s.recycle(removed)
}

// startAfter starts a segment that follows an entry, which deletes all later ones.
func (s *Store) startAfter(index uint64, groupSize int64) error {
	for _, seg := range s.segments {
		if seg.holds(index) {
			return s.startSegment(seg, int(index+1-seg.base), groupSize, min(s.complete, index))
		}
	}
	return fmt.Errorf("raft log: entry %d not found", index)
}

// startSegment starts a new last segment that follows the first n entries of prev and has space for
// an append of groupSize bytes. If prev is nil, the log becomes empty. complete is the new highest
// index known to be synced. A single write of the mark file commits the change, so a lowered index
// is durable before any entry is discarded. The caller holds writeMu.
func (s *Store) startSegment(prev *segment, n int, groupSize int64, complete uint64) error {
	h := segmentHeader{generation: s.nextGen, salt: newSalt()}
	if prev != nil {
		end, err := prev.recordEnd(n - 1)
		if err != nil {
			return err
		}
		h.prev, h.prevEnd = prev.generation, uint64(end)
		h.prevSum, h.first = prev.sumBefore(n), prev.base+uint64(n)
	}
	seg, err := s.create(h, max(s.opt.SegmentSize, segmentHeaderSize+groupSize))
	if err != nil {
		return err
	}
	s.markMu.Lock()
	m := mark{seq: s.mark.seq, complete: complete, head: h.generation, tail: h.generation, tailEnd: segmentHeaderSize}
	if prev != nil {
		m.head, m.first = s.mark.head, s.mark.first
	}
	if err := s.writeMark(m); err != nil {
		s.markMu.Unlock()
		seg.file.Retire()
		return err
	}
	removed := s.switchTo(seg, prev, n, complete)
	s.markMu.Unlock()
	if prev != nil {
		if err := prev.file.Seal(prev.end); err != nil {
			return err
		}
	}
	return s.recycle(removed)
}

// switchTo makes seg the last segment and returns the segments that are no longer part of the log.
func (s *Store) switchTo(seg, prev *segment, n int, complete uint64) (removed []*segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nextGen++
	s.complete, s.synced = complete, segmentHeaderSize
	kept := []*segment(nil)
	for i, old := range s.segments {
		if prev == nil {
			removed = s.segments
			break
		}
		kept = append(kept, old)
		if old == prev {
			removed = s.segments[i+1:]
			break
		}
	}
	s.segments = append(kept, seg)
	if prev == nil {
		s.first, s.last = 0, 0
	} else {
		prev.entries, prev.end = prev.entries[:n:n], int64(seg.prevEnd)
		s.last = prev.lastIndex()
	}
	s.trimCache(s.first, s.last)
	return removed
}

// trimCache keeps only entries from first to last. The caller holds mu.
func (s *Store) trimCache(first, last uint64) {
	for n := len(s.cache); n > 0 && s.cache[n-1].Index > last; n = len(s.cache) {
		s.cached -= int64(recordSize(s.cache[n-1]))
		s.cache = s.cache[: n-1 : n-1]
	}
	for len(s.cache) > 0 && s.cache[0].Index < first {
		s.cached -= int64(recordSize(s.cache[0]))
		s.cache[0], s.cache = nil, s.cache[1:]
	}
}

// create creates a segment file, reusing a free one if possible, and syncs its header and directory
// entry.
func (s *Store) create(h segmentHeader, size int64) (*segment, error) {
	name := s.path(segmentName(h.generation))
	if len(s.free) > 0 {
		old := s.free[0] // the oldest, so that no file keeps its stale data while others are reused
		s.free = s.free[1:]
		if err := s.opt.FS.Rename(old, name); err != nil {
			return nil, err
		}
	}
	f, err := s.opt.FS.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = f.Allocate(size)
	unallocated := errors.Is(err, syscall.ENOSPC)
	if unallocated {
		err = f.Truncate(0) // release any partial allocation; writes allocate as needed
	}
	var info os.FileInfo
	if err == nil {
		info, err = f.Stat()
	}
	if err == nil {
		_, err = f.WriteAt(h.encode(), 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = s.opt.FS.SyncDir(s.opt.Dir)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return &segment{segmentHeader: h, seeded: h.seed(), file: shared.New(s.describe(), f), end: segmentHeaderSize,
		filled: max(info.Size(), segmentHeaderSize), recycled: info.Size() > 0, unallocated: unallocated,
		began: s.appended}, nil
}

// unallocatedDivisor shortens the segments on a full disk. Only whole segments are freed, and the
// remaining space may be less than one of the usual size.
const unallocatedDivisor = 16

// segmentLimit returns the size in bytes at which a segment ends.
func (s *Store) segmentLimit(seg *segment) int64 {
	if seg.unallocated {
		return s.opt.SegmentSize / unallocatedDivisor
	}
	return s.opt.SegmentSize
}

// OutOfSpace reports whether the disk was too full to preallocate the last segment.
func (s *Store) OutOfSpace() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.segments) > 0 && s.segments[len(s.segments)-1].unallocated
}

// recycle closes segments that the durable mark no longer refers to, keeps up to maxFree of them
// for reuse and removes the rest. It keeps none with old data.
func (s *Store) recycle(removed []*segment) error {
	for _, seg := range removed {
		recyclable, err := seg.file.Retire()
		if err != nil {
			return err
		}
		if err := s.retire(seg.generation, recyclable && !s.outlasted(seg)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) retire(generation uint64, recyclable bool) error {
	name := s.path(segmentName(generation))
	if !recyclable {
		return s.opt.FS.Remove(name)
	}
	return s.keepFree(name, s.path(fmt.Sprintf("free-%016x", generation)))
}

// keepFree keeps a segment file for later reuse by renaming it to the path free. It removes the
// file instead if enough are kept already or a huge append made it larger than SegmentSize.
func (s *Store) keepFree(name, free string) error {
	info, err := s.opt.FS.Stat(name)
	if err != nil {
		return err
	}
	if len(s.free) >= maxFree || info.Size() > s.opt.SegmentSize {
		return s.opt.FS.Remove(name)
	}
	if name != free {
		if err := s.opt.FS.Rename(name, free); err != nil {
			return err
		}
	}
	s.free = append(s.free, free)
	return nil
}
