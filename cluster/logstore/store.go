package logstore

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Defaults and limits.
const (
	DefaultSegmentSize = 64 << 20    // bytes
	DefaultMarkDelay   = time.Second // see Options.MarkDelay
	DefaultCacheSize   = 4 << 20     // bytes of recent entries kept in memory
	maxFree            = 2           // emptied segments kept for reuse
	dropStep           = 2 << 20     // bytes that dropPages frees at once
	maxSegment         = math.MaxUint32
	// maxUnsynced is the number of bytes after which the store calls fsync within one append. An
	// append can be a 128 MiB transaction, and a single fsync of that size could exceed the
	// watchdog's timeout on a slow disk.
	maxUnsynced = 4 << 20
)

// Syncing a region of a file that was never written before costs a second, sequential disk write
// for file system metadata. To avoid that cost for later appends, a small append is followed by
// fillAhead bytes of zeros. All sizes are in bytes.
const (
	fillAhead  = 128 << 10
	fillStep   = 4 << 10  // zeros per write call; some kernels later flush each write as one unit
	smallGroup = 32 << 10 // largest append that zero-fills the space after it; larger ones gain nothing
)

var zeros [fillStep]byte

// ErrClosed is returned by every call after Close.
var ErrClosed = errors.New("raft log is closed")

// Options configures a Store. Zero values select the defaults.
type Options struct {
	FS          vfs.FS // nil means vfs.OS
	Dir         string // created if missing; must not be shared
	SegmentSize int64  // in bytes; an append that exceeds it gets a larger segment
	CacheSize   int64  // bytes of recent entries kept in memory
	Made        bool   // the log was opened before, so its absence is corruption
	// SegmentSpan, if set, is the longest time between the appends to one segment, so that deleting old
	// entries also removes their bytes from the disk.
	SegmentSpan time.Duration
	// SnapshotIndex is the index of the newest readable snapshot. Entries up to it may be missing
	// from the log.
	SnapshotIndex uint64
	// NewestSnapshot returns the current index of the newest snapshot; if it is nil, SnapshotIndex
	// is used. DeleteRange records this index when it empties the log, so that the next Open
	// detects a lost snapshot.
	NewestSnapshot func() (uint64, error)
	// MarkDelay is how far the mark file, which records how much of the log is synced, may lag
	// behind appends. If it is negative, the mark file is updated only when a segment is started, a
	// range is deleted or the store is closed.
	MarkDelay time.Duration
	// Watch, if set, wraps each fsync of entries and must call sync. Time spent waiting for another
	// caller's fsync is not included.
	Watch func(sync func() error) error
}

// chanMutex is a mutex for use across disk I/O. Unlike sync.Mutex, it lets the virtual clock of
// testing/synctest advance while goroutines wait for it.
type chanMutex chan struct{}

func newChanMutex() chanMutex { return make(chanMutex, 1) }

func (l chanMutex) Lock()   { l <- struct{}{} }
func (l chanMutex) Unlock() { <-l }

func (l chanMutex) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

// Store implements raft.LogStore and raft.MonotonicLogStore. All methods are safe for concurrent
// use, and reads never wait for an fsync. After a failed write or fsync, every later call returns
// that error, because the state on disk is unknown until the log is reopened.
type Store struct {
	opt       Options
	dropped   error // corruption that Open found in entries covered by the snapshot
	lastWrite LastWrite

	writeMu  chanMutex // serializes all modifications; guards the fields below
	buf      []byte
	appended time.Time // of the newest append
	nextGen  uint64
	free     []string // paths of emptied segments available for reuse, oldest first

	// syncMu is held while the last segment is synced. Once a holder of writeMu has called Sync, no
	// other fsync starts until that holder writes again or unlocks.
	syncMu chanMutex

	markMu   chanMutex // guards mark and markFile
	mark     mark
	markFile vfs.File

	mu       sync.RWMutex // guards the fields below and each segment's entries and end
	err      error
	segments []*segment
	first    uint64 // 0 when empty
	last     uint64
	complete uint64      // highest index known to be synced
	pending  uint64      // first entry written but not synced; 0 if none
	synced   int64       // synced bytes of the last segment
	cache    []*raft.Log // the newest entries, contiguous up to last
	cached   int64       // total record size of cache, in bytes

	dirty     chan struct{} // capacity 1; signals that the mark file is out of date
	stop      chan struct{} // closed by Close
	stopped   chan struct{} // closed when markLoop has exited
	closeOnce sync.Once
	closeErr  error
}

var _ raft.MonotonicLogStore = (*Store)(nil)
var _ raft.LogStore = (*Store)(nil)

// IsMonotonic tells Raft that the log cannot have gaps, so Raft empties it after installing a
// snapshot.
func (s *Store) IsMonotonic() bool { return true }

// FirstIndex returns the index of the first entry, 0 if there is none.
func (s *Store) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.first, s.err
}

// LastIndex returns the index of the last entry, 0 if there is none.
func (s *Store) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last, s.err
}

// Complete returns the highest index known to have been durable. It may be lower than FirstIndex.
func (s *Store) Complete() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.complete
}

// Synced returns the highest index, no greater than index, up to which all written entries are on
// stable storage.
func (s *Store) Synced(index uint64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.pending > 0 && index >= s.pending {
		return s.pending - 1
	}
	return index
}

// Size returns the size in bytes of the segments that hold entries.
func (s *Store) Size() int64 { return s.BytesSince(0) }

// BytesSince returns the size on disk, in bytes, of the entries after index.
func (s *Store) BytesSince(index uint64) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.bytesSince(index)
}

// BytesBetween returns the size on disk, in bytes, of the entries after index, up to and including
// last.
func (s *Store) BytesBetween(index, last uint64) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return max(0, s.bytesSince(index)-s.bytesSince(last))
}

func (s *Store) bytesSince(index uint64) int64 {
	var n int64
	for _, seg := range s.segments {
		switch {
		case len(seg.entries) == 0 || seg.lastIndex() <= index:
		case seg.base > index:
			n += seg.end
		default:
			n += seg.end - int64(seg.entries[index-seg.base+1].off)
		}
	}
	return n
}

// GetLog reads an entry into l, or returns raft.ErrLogNotFound. The store never modifies the
// returned slices.
func (s *Store) GetLog(index uint64, l *raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.err != nil {
		return s.err
	}
	if index < s.first || index > s.last || index == 0 {
		return raft.ErrLogNotFound
	}
	if back := s.last - index; back < uint64(len(s.cache)) {
		*l = *s.cache[uint64(len(s.cache))-1-back]
		return nil
	}
	for i := len(s.segments) - 1; i >= 0; i-- {
		if s.segments[i].holds(index) {
			return s.segments[i].read(index, l)
		}
	}
	return raft.ErrLogNotFound
}

// StoreLog stores one entry.
func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries and returns once they are on stable storage. They must follow the last
// entry without a gap; an empty log accepts any first index. The caller must not modify the
// entries' slices afterwards.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	s.dropPages()
	if err := s.WriteLogs(logs); err != nil {
		return err
	}
	return s.Sync()
}

// dropPages frees the page cache behind the end of a new segment, for the next appends to reuse.
// The log needs new files while a backlog grows, and a follower does not read those bodies. A
// recycled file keeps its pages, and so does a leader, which appends with WriteLogs.
func (s *Store) dropPages() {
	if !s.writeMu.TryLock() {
		return
	}
	defer s.writeMu.Unlock()
	if len(s.segments) == 0 {
		return
	}
	tail := s.segments[len(s.segments)-1]
	if end := (tail.end - s.opt.CacheSize) / dropStep * dropStep; !tail.recycled && end > tail.dropped {
		tail.file.DropCache(tail.dropped, end-tail.dropped)
		tail.dropped = end
	}
}

// WriteLogs is like StoreLogs but does not wait for the fsync. The entries are readable at once,
// but a power loss can discard them until Sync returns. The first entries of an empty log are
// synced immediately, so that the headers of later appends can prove that those entries existed.
func (s *Store) WriteLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.check(logs); err != nil {
		return err
	}
	size := int64(groupHeaderSize)
	for _, l := range logs {
		size += int64(recordSize(l))
	}
	if size+segmentHeaderSize > maxSegment {
		return fmt.Errorf("raft log: append of %d bytes exceeds the maximum of %d", size, int64(maxSegment))
	}
	if err := s.limitSpan(logs[0].AppendedAt, size); err != nil {
		return err
	}
	tail := s.segments[len(s.segments)-1]
	if tail.end+size > s.segmentLimit(tail) && len(tail.entries) > 0 {
		if err := s.roll(size); err != nil {
			return err
		}
		tail = s.segments[len(s.segments)-1]
	}
	entries := s.encode(logs, tail)
	if err := s.write(tail); err != nil {
		return s.fail(err)
	}
	if s.publish(logs, tail, entries) {
		return s.Sync()
	}
	return nil
}

// roll syncs and seals the last segment, which must have entries, and starts one with space for an
// append of groupSize bytes. The caller holds writeMu.
func (s *Store) roll(groupSize int64) error {
	if err := s.Sync(); err != nil {
		return err
	}
	tail := s.segments[len(s.segments)-1]
	if err := s.startSegment(tail, len(tail.entries), groupSize, s.complete); err != nil {
		return s.fail(err)
	}
	return nil
}

// Sync returns once every entry that was written before the call is on stable storage.
func (s *Store) Sync() error { return s.SyncTo(math.MaxUint64) }

// SyncTo returns once all written entries up to index are on stable storage. Concurrent calls share
// an fsync.
func (s *Store) SyncTo(index uint64) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	s.mu.RLock()
	err, last := s.err, s.last
	if err != nil || s.pending == 0 || index < s.pending {
		s.mu.RUnlock()
		return err
	}
	tail := s.segments[len(s.segments)-1]
	end := tail.end
	s.mu.RUnlock()
	if err := s.opt.Watch(tail.file.Sync); err != nil {
		return s.fail(err)
	}
	s.mu.Lock()
	s.complete, s.synced, s.pending = last, end, 0
	if s.last > last {
		s.pending = last + 1
	}
	s.mu.Unlock()
	select {
	case s.dirty <- struct{}{}:
	default:
	}
	return nil
}

// syncPart syncs the part of a large append that has been written so far.
func (s *Store) syncPart(tail *segment) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	if err := s.opt.Watch(tail.file.Sync); err != nil {
		return s.fail(err) // fail the store while syncMu is held, because the next fsync would not report the error
	}
	return nil
}

func (s *Store) check(logs []*raft.Log) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.err != nil {
		return s.err
	}
	want := s.last + 1
	if s.last == 0 {
		want = logs[0].Index
	}
	for i, l := range logs {
		if l.Index != want+uint64(i) || l.Index == 0 {
			return fmt.Errorf("raft log: entry %d does not follow %d", l.Index, want+uint64(i)-1)
		}
	}
	return nil
}

// encode encodes logs as a group into s.buf and returns the entries' positions.
func (s *Store) encode(logs []*raft.Log, tail *segment) []position {
	b := append(s.buf[:0], make([]byte, groupHeaderSize)...)
	sum := tail.lastSum()
	entries := make([]position, len(logs))
	for i, l := range logs {
		off := tail.end + int64(len(b))
		b, sum = appendRecord(b, l, tail.seeded, sum)
		entries[i] = position{uint32(off), sum}
	}
	groupHeader{s.Complete(), logs[0].Index, uint32(len(b) - groupHeaderSize), uint32(len(logs))}.put(b, tail.end, tail.seeded)
	s.buf = b
	return entries
}

// write appends the group in s.buf to the segment, followed by zeros if the group is small (see
// fillAhead). The zeros are only an optimization, so ENOSPC while writing them is ignored.
func (s *Store) write(tail *segment) error {
	end := tail.end
	for b := s.buf; len(b) > 0; {
		n := min(len(b), maxUnsynced)
		if _, err := tail.file.WriteAt(b[:n], end); err != nil {
			return err
		}
		end, b = end+int64(n), b[n:]
		if len(b) > 0 {
			if err := s.syncPart(tail); err != nil {
				return err
			}
		}
	}
	if end <= tail.filled {
		return nil
	}
	tail.filled = end
	if len(s.buf) > smallGroup {
		return nil
	}
	for limit := min(end+fillAhead, s.segmentLimit(tail)); tail.filled < limit; {
		n, err := tail.file.WriteAt(zeros[:min(fillStep-tail.filled%fillStep, limit-tail.filled)], tail.filled)
		tail.filled += int64(n)
		if errors.Is(err, syscall.ENOSPC) {
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// publish makes written entries visible to readers and reports whether the log was empty.
func (s *Store) publish(logs []*raft.Log, tail *segment, entries []position) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(tail.entries) == 0 {
		tail.base = logs[0].Index
	}
	tail.entries = append(tail.entries, entries...)
	tail.end += int64(len(s.buf))
	tail.file.SetEnd(tail.end)
	if s.first == 0 {
		s.first, first = logs[0].Index, true
	}
	if s.pending == 0 {
		s.pending = logs[0].Index
	}
	s.last = logs[len(logs)-1].Index
	for _, l := range logs {
		kept := *l
		s.cache = append(s.cache, &kept)
		s.cached += int64(recordSize(l))
	}
	for s.cached > s.opt.CacheSize && len(s.cache) > 0 {
		s.cached -= int64(recordSize(s.cache[0]))
		s.cache[0] = nil
		s.cache = s.cache[1:]
	}
	if cap(s.buf) > 4<<20 { // do not retain the buffer of one huge message
		s.buf = nil
	}
	return first
}

// fail records err unless the store has already failed, and returns the first failure.
func (s *Store) fail(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = fmt.Errorf("raft log stopped after a failure; fix the disk and restart the node: %w", err)
	}
	return s.err
}

// Close brings the mark up to date and closes the files. It is idempotent.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		close(s.stop)
		<-s.stopped
		s.writeMu.Lock()
		defer s.writeMu.Unlock()
		if s.Sync() == nil {
			s.closeErr = s.syncMark()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.err == nil {
			s.err = ErrClosed
		}
		s.closeFiles()
	})
	return s.closeErr
}

func (s *Store) closeFiles() {
	for _, seg := range s.segments {
		seg.file.Retire()
	}
	s.segments = nil
	if s.markFile != nil {
		s.markFile.Close()
	}
}
