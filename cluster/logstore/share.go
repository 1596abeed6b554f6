package logstore

import (
	"slices"

	shared "github.com/warrenmq/warren/fsm/store/segment"
)

// Locate returns the position of an entry's data, or the zero Position if the log does not hold the
// entry. It does no I/O.
func (s *Store) Locate(index uint64) shared.Position {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, seg := range slices.Backward(s.segments) {
		if seg.holds(index) {
			return shared.Position{File: seg.file, Offset: seg.entries[index-seg.base].off + recordHeaderSize}
		}
	}
	return shared.Position{}
}

// Uncache drops the entries up to index from memory. Later calls of GetLog read them from disk.
func (s *Store) Uncache(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trimCache(index+1, s.last)
}

func (s *Store) describe() shared.Log {
	return shared.Log{FS: s.opt.FS, Capacity: s.opt.SegmentSize, Roll: s.rollIfLast}
}

// rollIfLast starts a new segment if f is the last one.
func (s *Store) rollIfLast(f *shared.File) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if n := len(s.segments); n == 0 || s.segments[n-1].file != f {
		return nil
	}
	return s.roll(0)
}
