package logstore

import (
	"errors"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	markName  = "mark"
	markMagic = "WARRMRK1"
	markSize  = 80
	// markStride is the distance between the mark's two copies. It puts them in different disk
	// blocks, so that a torn write corrupts at most one.
	markStride = 4096
	// unsyncedMarkPause is the least time between two writes of the mark that are not synced.
	unsyncedMarkPause = 10 * time.Millisecond
)

// mark records, outside the segments, what the log must contain. Recovery uses it to detect missing
// data.
type mark struct {
	seq      uint64 // incremented by each write; recovery uses the valid copy with the higher value
	complete uint64 // all entries up to this index were synced
	first    uint64 // earlier entries are deleted; 0 if the log may start at any index
	head     uint64 // generation of the first segment
	tail     uint64 // generation of the last segment
	tailEnd  uint64 // number of synced bytes in the last segment
}

// offset returns the position of the copy to which m is written first.
func (m mark) offset() int64 { return int64(m.seq%2) * markStride }

func (m mark) encode() []byte {
	b := append(make([]byte, 0, markSize), markMagic...)
	for _, v := range []uint64{m.seq, m.complete, m.first, m.head, m.tail, m.tailEnd} {
		b = le.AppendUint64(b, v)
	}
	b = append(b, make([]byte, markSize-4-len(b))...)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeMark(b []byte) (mark, bool) {
	if len(b) < markSize || string(b[:8]) != markMagic ||
		le.Uint32(b[markSize-4:]) != crc32.Checksum(b[:markSize-4], castagnoli) {
		return mark{}, false
	}
	u := func(i int) uint64 { return le.Uint64(b[8+8*i:]) }
	return mark{u(0), u(1), u(2), u(3), u(4), u(5)}, true
}

// openMark opens or creates the mark file and returns the newer valid copy. A missing or unreadable
// mark is corruption if segments exist; otherwise openMark returns the zero mark.
func openMark(fs vfs.FS, dir string, haveSegments bool) (vfs.File, mark, error) {
	name := path.Join(dir, markName)
	_, err := fs.Stat(name)
	if errors.Is(err, os.ErrNotExist) && haveSegments {
		return nil, mark{}, &DamageError{File: name, Reason: "segments exist but the mark file is missing"}
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, mark{}, err
	}
	f, err := fs.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, mark{}, err
	}
	data := make([]byte, markStride+markSize)
	n, err := f.ReadAt(data, 0)
	if err != nil && err != io.EOF {
		f.Close()
		return nil, mark{}, classifyReadError(name, err)
	}
	data = data[:n]
	best, ok := decodeMark(data)
	if n > markStride {
		if other, good := decodeMark(data[markStride:]); good && (!ok || other.seq > best.seq) {
			best, ok = other, true
		}
	}
	if !ok && haveSegments {
		f.Close()
		return nil, mark{}, &DamageError{File: name, Reason: "both copies of the mark are invalid"}
	}
	return f, best, nil
}

// writeMark writes and syncs one copy of the mark, then updates the other copy without syncing it.
// Both copies must converge, because an older mark is useless as a fallback once segments have been
// added or removed. The caller holds markMu.
func (s *Store) writeMark(m mark) error {
	m.seq = s.mark.seq + 1
	off, b := m.offset(), m.encode()
	if _, err := s.markFile.WriteAt(b, off); err != nil {
		return err
	}
	if err := s.markFile.Sync(); err != nil {
		return err
	}
	if _, err := s.markFile.WriteAt(b, markStride-off); err != nil {
		return err
	}
	s.mark = m
	return nil
}

// markLoop syncs the mark at most once per MarkDelay. It exits when stop is closed or an update
// fails.
func (s *Store) markLoop() {
	defer close(s.stopped)
	timer := time.NewTimer(math.MaxInt64)
	defer timer.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-s.dirty:
		}
		timer.Reset(s.opt.MarkDelay)
		if !s.writeUnsyncedMarks(timer.C) {
			return
		}
		if !s.markMu.TryLock() { // another write of the mark file may be hung; retry later
			select {
			case s.dirty <- struct{}{}:
			default:
			}
			continue
		}
		err := s.syncMarkLocked()
		s.markMu.Unlock()
		if err != nil {
			return
		}
	}
}

// writeUnsyncedMarks keeps the mark current in the page cache, which outlives a killed process. It
// returns true at the given time, and false if the store is closed or has failed.
func (s *Store) writeUnsyncedMarks(until <-chan time.Time) bool {
	var pause <-chan time.Time
	for outdated := true; ; {
		if outdated && pause == nil {
			if s.writeUnsyncedMark() != nil {
				return false
			}
			outdated, pause = false, time.After(unsyncedMarkPause)
		}
		dirty := s.dirty
		if outdated {
			dirty = nil // so that appends do not wake this goroutine
		}
		select {
		case <-s.stop:
			return false
		case <-until:
			return true
		case <-dirty:
			outdated = true
		case <-pause:
			pause = nil
		}
	}
}

// writeUnsyncedMark writes the copy that the next writeMark replaces. The other copy is synced, so a
// power failure leaves what an interrupted writeMark would.
func (s *Store) writeUnsyncedMark() error {
	if !s.markMu.TryLock() { // another write of the mark file is in progress
		return nil
	}
	defer s.markMu.Unlock()
	m, err := s.currentMark()
	if err != nil || m == s.mark {
		return err
	}
	m.seq++
	if _, err := s.markFile.WriteAt(m.encode(), m.offset()); err != nil {
		return s.fail(err)
	}
	return nil
}

// currentMark returns a mark that covers all synced entries. The caller holds markMu.
func (s *Store) currentMark() (mark, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	m := s.mark
	m.complete, m.tailEnd = s.complete, uint64(s.synced)
	return m, s.err
}

// syncMark durably updates the mark file to cover all synced entries.
func (s *Store) syncMark() error {
	s.markMu.Lock()
	defer s.markMu.Unlock()
	return s.syncMarkLocked()
}

// syncMarkLocked is syncMark for a caller that holds markMu.
func (s *Store) syncMarkLocked() error {
	m, err := s.currentMark()
	if err != nil || m == s.mark {
		return err
	}
	if err := s.writeMark(m); err != nil {
		return s.fail(err)
	}
	return nil
}
