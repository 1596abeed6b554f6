package logstore

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	shared "github.com/warrenmq/warren/fsm/store/segment"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Open opens or creates a log and discards any torn write at its end. It returns a *DamageError,
// without modifying the log, if acknowledged data is missing or corrupt.
func Open(opt Options) (*Store, error) {
	if opt.FS == nil {
		opt.FS = vfs.OS{}
	}
	if opt.SegmentSize == 0 {
		opt.SegmentSize = DefaultSegmentSize
	}
	if opt.CacheSize == 0 {
		opt.CacheSize = DefaultCacheSize
	}
	if opt.MarkDelay == 0 {
		opt.MarkDelay = DefaultMarkDelay
	}
	if opt.Watch == nil {
		opt.Watch = func(sync func() error) error { return sync() }
	}
	if opt.SegmentSize < 4096 || opt.SegmentSize > maxSegment {
		return nil, fmt.Errorf("raft log: segment size %d is not between 4096 and %d bytes", opt.SegmentSize, int64(maxSegment))
	}
	s := &Store{opt: opt, writeMu: newChanMutex(), syncMu: newChanMutex(), markMu: newChanMutex(), dirty: make(chan struct{}, 1), stop: make(chan struct{}), stopped: make(chan struct{})}
	if err := s.recover(); err != nil {
		s.closeFiles()
		return nil, err
	}
	if opt.MarkDelay > 0 {
		go s.markLoop()
	} else {
		close(s.stopped)
	}
	return s, nil
}

func (s *Store) recover() error {
	if err := s.opt.FS.MkdirAll(s.opt.Dir, 0o700); err != nil {
		return err
	}
	if err := s.opt.FS.SyncDir(path.Dir(s.opt.Dir)); err != nil {
		return err
	}
	generations, err := s.list()
	if err != nil {
		return err
	}
	s.markFile, s.mark, err = openMark(s.opt.FS, s.opt.Dir, len(generations) > 0)
	if err != nil {
		return err
	}
	if len(generations) > 0 {
		s.nextGen = generations[len(generations)-1]
	}
	s.nextGen = max(s.nextGen, s.mark.tail) + 1
	if s.mark.tail == 0 {
		if s.opt.Made {
			return &DamageError{File: s.opt.Dir, Reason: "the log was initialized earlier but is now missing"}
		}
		if err := s.checkStaleMark(generations); err != nil {
			return err
		}
		if err := s.initialize(); err != nil {
			return err
		}
		return s.retireUnused(generations)
	}
	tailData, err := s.load()
	if err != nil {
		return err
	}
	if err := s.checkStaleMark(generations); err != nil {
		return err
	}
	if err := s.checkComplete(); err != nil {
		return err
	}
	s.complete = max(s.mark.complete, s.last)
	if err := s.resync(tailData); err != nil {
		return err
	}
	s.reallocateTail()
	s.recoverSpan()
	return s.retireUnused(generations)
}

// reallocateTail finds out whether the last segment has its space, which its file does not record.
// It changes no content, so it leaves other errors to the next write.
func (s *Store) reallocateTail() {
	tail := s.segments[len(s.segments)-1]
	tail.unallocated = errors.Is(tail.file.Allocate(), syscall.ENOSPC)
}

// resync makes the recovered entries durable by rewriting and syncing everything after the mark,
// and the mark itself. The previous process may have died before its fsync, or the fsync may have
// failed. In the latter case the page cache can hold bytes that never reached the disk and that
// another fsync alone would not write. data is the verified contents of the last segment.
func (s *Store) resync(data []byte) error {
	tail := s.segments[len(s.segments)-1]
	if from := int64(s.mark.tailEnd); from < tail.end {
		if _, err := tail.file.WriteAt(data[from:tail.end], from); err != nil {
			return err
		}
	}
	if err := tail.file.Sync(); err != nil {
		return err
	}
	s.synced = tail.end
	m := s.mark
	m.complete, m.head, m.tailEnd = s.complete, s.segments[0].generation, uint64(s.synced)
	return s.writeMark(m)
}

// initialize creates an empty log. It first makes an empty mark durable, so that a segment never
// exists without a mark file.
func (s *Store) initialize() error {
	if err := s.writeMark(s.mark); err != nil {
		return err
	}
	if err := s.opt.FS.SyncDir(s.opt.Dir); err != nil {
		return err
	}
	return s.startSegment(nil, 0, 0, 0)
}

// list returns the sorted generations of all segment files and adds the free files to s.free.
func (s *Store) list() ([]uint64, error) {
	names, err := s.opt.FS.ReadDir(s.opt.Dir)
	if err != nil {
		return nil, err
	}
	var generations []uint64
	for _, name := range names {
		var g uint64
		if _, err := fmt.Sscanf(name, "seg-%016x", &g); err == nil && name == segmentName(g) {
			generations = append(generations, g)
		} else if strings.HasPrefix(name, "free-") {
			s.free = append(s.free, s.path(name))
		}
	}
	slices.Sort(generations)
	return generations, nil
}

// load follows the segment headers from the last segment back to the first, then reads the segments
// in order, holding one in memory at a time. It returns the contents of the last one.
func (s *Store) load() ([]byte, error) {
	limits := []int64{math.MaxInt64}
	for g := s.mark.tail; ; {
		seg, err := s.openSegment(g)
		if n := len(s.segments); n > 0 && s.dropIfCovered(s.segments[n-1], err) {
			limits = limits[:n]
			break
		}
		if err != nil {
			return nil, err
		}
		s.segments = append(s.segments, seg)
		if g == s.mark.head {
			break
		}
		if seg.prev == 0 || seg.prev >= g {
			return nil, &DamageError{File: seg.file.Name(), Reason: "the segment header has no valid predecessor"}
		}
		limits = append(limits, int64(seg.prevEnd))
		g = seg.prev
	}
	slices.Reverse(s.segments)
	slices.Reverse(limits)
	var data []byte
	head := 0
	for i, seg := range s.segments {
		var err error
		if data, err = seg.readAll(data); err == nil {
			err = s.loadSegment(s.segments[head:i], seg, data, limits[i])
		}
		if i+1 < len(s.segments) && s.dropIfCovered(s.segments[i+1], err) {
			head, s.first, s.last = i+1, 0, 0
			continue
		}
		if err != nil {
			return nil, err
		}
		if seg.corrupt != 0 {
			head = i
		}
	}
	for _, seg := range s.segments[:head] {
		seg.file.Retire()
	}
	s.segments = s.segments[head:]
	s.first = max(s.first, s.mark.first)
	if s.last < s.first || s.last == 0 {
		s.first, s.last = 0, 0
	}
	return data, nil
}

// dropIfCovered reports whether err is corruption before seg in entries that the snapshot covers,
// so that the log can start at seg. If so, it records the error, which Store.Dropped returns.
func (s *Store) dropIfCovered(seg *segment, err error) bool {
	var corruption *DamageError
	if !errors.As(err, &corruption) || seg.first == 0 || seg.first > s.opt.SnapshotIndex+1 {
		return false
	}
	s.dropped = errors.Join(s.dropped, corruption)
	return true
}

// Dropped returns the corruption that Open found in entries covered by the snapshot, or nil. Open
// discarded those entries, and no data was lost.
func (s *Store) Dropped() error { return s.dropped }

// loadSegment indexes seg's records up to the offset limit, and checks that they continue the
// segments already loaded.
func (s *Store) loadSegment(loaded []*segment, seg *segment, data []byte, limit int64) error {
	if len(loaded) > 0 {
		before := loaded[len(loaded)-1]
		if seg.prevSum != before.lastSum() || seg.first != s.last+1 {
			return &DamageError{File: seg.file.Name(), Index: seg.first, Reason: "the segment does not continue its predecessor"}
		}
	}
	seg.filled = int64(len(data))
	stop, more := seg.scan(data, limit, 0)
	need := limit
	if limit == math.MaxInt64 {
		need = int64(s.mark.tailEnd)
	}
	if stop < need || more {
		bad := seg.first
		if len(seg.entries) > 0 {
			bad = seg.lastIndex() + 1
		}
		err := &DamageError{File: seg.file.Name(), Offset: stop, Index: bad, Reason: "a synced record is corrupt or missing"}
		// The segment in which the snapshot ends cannot be dropped, but its earlier entries can.
		seg.entries = nil
		stop, more = seg.scan(data, limit, s.opt.SnapshotIndex)
		if stop < need || more || !seg.holds(s.opt.SnapshotIndex) {
			return err
		}
		s.first, s.dropped = seg.corrupt+1, errors.Join(s.dropped, err)
	}
	if limit == math.MaxInt64 {
		s.lastWrite = seg.loadLastWrite(data)
	}
	if len(seg.entries) > 0 {
		if s.first == 0 {
			s.first = seg.base
		}
		s.last = seg.lastIndex()
	}
	return nil
}

// openSegment opens a segment and reads its header. A missing file or an invalid header is a
// *DamageError.
func (s *Store) openSegment(generation uint64) (*segment, error) {
	name := s.path(segmentName(generation))
	f, err := s.opt.FS.OpenFile(name, os.O_RDWR, 0)
	if os.IsNotExist(err) {
		return nil, &DamageError{File: name, Reason: "the segment is missing"}
	}
	if err != nil {
		return nil, err
	}
	var header [segmentHeaderSize]byte
	n, err := f.ReadAt(header[:], 0)
	if err != nil && err != io.EOF {
		f.Close()
		return nil, classifyReadError(name, err)
	}
	h, ok := decodeSegmentHeader(header[:n])
	if !ok || h.generation != generation {
		f.Close()
		return nil, &DamageError{File: name, Reason: "invalid segment header"}
	}
	file := shared.Inherit(s.describe(), f, generation == s.mark.tail)
	return &segment{segmentHeader: h, seeded: h.seed(), file: file, end: segmentHeaderSize}, nil
}

// checkStaleMark fails if a segment that is newer than the last one named in the mark file contains
// entries. Entries are only written to a segment after the mark file refers to it, so the mark file
// must then be outdated.
func (s *Store) checkStaleMark(generations []uint64) error {
	for _, g := range generations {
		if g <= s.mark.tail {
			continue
		}
		seg, err := s.openSegment(g)
		if _, corrupt := err.(*DamageError); corrupt {
			continue // a crash interrupted the segment's creation
		}
		if err != nil {
			return err
		}
		data, err := seg.readAll(nil)
		seg.file.Retire()
		if err != nil {
			return err
		}
		seg.scan(data, math.MaxInt64, 0)
		if len(seg.entries) > 0 {
			return &DamageError{File: s.path(markName), Index: seg.base, Reason: "the mark is older than " + segmentName(g)}
		}
	}
	return nil
}

// checkComplete fails unless the log and the snapshot together hold every acknowledged entry. It
// detects a missing suffix, and a gap after the snapshot that Raft would only notice while
// applying.
func (s *Store) checkComplete() error {
	if have := max(s.last, s.opt.SnapshotIndex); s.mark.complete > have {
		return &DamageError{File: s.path(markName), Index: have + 1, Reason: fmt.Sprintf(
			"entries up to %d were synced, but the log and snapshot end at %d", s.mark.complete, have)}
	}
	if s.first > s.opt.SnapshotIndex+1 {
		return &DamageError{File: s.path(markName), Index: s.opt.SnapshotIndex + 1, Reason: fmt.Sprintf(
			"the log begins at %d, but the newest snapshot ends at %d", s.first, s.opt.SnapshotIndex)}
	}
	return nil
}

// retireUnused removes the segment files that are not part of the log. They may be linked.
func (s *Store) retireUnused(generations []uint64) error {
	free := s.free
	s.free = nil
	for _, name := range free {
		if err := s.keepFree(name, name); err != nil {
			return err
		}
	}
	for _, g := range generations {
		if !slices.ContainsFunc(s.segments, func(seg *segment) bool { return seg.generation == g }) {
			if err := s.retire(g, false); err != nil {
				return err
			}
		}
	}
	return nil
}
