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
	off, b := int64(m.seq%2)*markStride, m.encode()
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

// markLoop updates the mark at most once per MarkDelay. It exits when stop is closed or an update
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
		select {
		case <-s.stop:
			return
		case <-timer.C:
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

// syncMark durably updates the mark file to cover all synced entries.
func (s *Store) syncMark() error {
	s.markMu.Lock()
	defer s.markMu.Unlock()
	return s.syncMarkLocked()
}

// syncMarkLocked is syncMark for a caller that holds markMu.
func (s *Store) syncMarkLocked() error {
	s.mu.RLock()
	err := s.err
	m := s.mark
	m.complete = s.complete
	m.tailEnd = uint64(s.synced)
	s.mu.RUnlock()
	if err != nil || m == s.mark {
		return err
	}
	if err := s.writeMark(m); err != nil {
		return s.fail(err)
	}
	return nil
}
