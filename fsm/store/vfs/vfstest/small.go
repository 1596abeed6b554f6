package vfstest

import (
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Small simulates a disk of limited size on a real directory. Its used space is the size of the
// files in the directory plus the amount set with Take. It is safe for concurrent use.
type Small struct {
	vfs.OS
	dir  string
	size int64

	mu       sync.Mutex
	taken    int64     // bytes occupied by simulated other programs; guarded by mu
	free     int64     // conservative estimate of the free bytes; guarded by mu
	measured time.Time // time of the last measurement; guarded by mu
}

var _ vfs.Spacer = (*Small)(nil)

// NewSmall returns a disk that limits the files under dir to size bytes.
func NewSmall(dir string, size int64) *Small { return &Small{dir: dir, size: size} }

// Dir returns the directory whose size is limited.
func (s *Small) Dir() string { return s.dir }

// Take simulates other programs that occupy the given total number of bytes on the disk.
func (s *Small) Take(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = bytes
	s.measure()
}

// Free implements vfs.Spacer.
func (s *Small) Free(string) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measure()
	return uint64(max(s.free, 0)), nil
}

// measure recomputes the free space, counting hard-linked files once. The caller holds mu.
func (s *Small) measure() {
	used := int64(0)
	seen := map[uint64]bool{}
	_ = filepath.WalkDir(s.dir, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if id, bytes, err := fileUsage(name); err == nil && !seen[id] {
				seen[id] = true
				used += bytes
			}
		}
		return nil // files may disappear during the walk
	})
	s.free, s.measured = s.size-s.taken-used, time.Now()
}

// claim deducts up to bytes from the free space and returns the amount deducted.
func (s *Small) claim(bytes int64) (granted int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.free < bytes || time.Since(s.measured) > 50*time.Millisecond {
		s.measure()
	}
	granted = max(min(bytes, s.free), 0)
	s.free -= granted
	return granted
}

// OpenFile opens a file whose writes fail with ENOSPC when the disk is full.
func (s *Small) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := s.OS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return &smallFile{f, s}, nil
}

type smallFile struct {
	vfs.File
	disk *Small
}

// fit claims space for a write of size bytes at off and returns how many of the bytes fit.
func (f *smallFile) fit(off int64, size int) int {
	have := int64(0)
	if info, err := f.File.Stat(); err == nil {
		have = occupied(info)
	}
	more := off + int64(size) - max(have, off)
	if more <= 0 {
		return size
	}
	return size - int(more-f.disk.claim(more))
}

func (f *smallFile) full() error {
	return &os.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC}
}

func (f *smallFile) WriteAt(p []byte, off int64) (int, error) {
	allowed := f.fit(off, len(p))
	n, err := f.File.WriteAt(p[:allowed], off)
	if err == nil && allowed < len(p) {
		err = f.full()
	}
	return n, err
}

func (f *smallFile) Write(p []byte) (int, error) {
	allowed := int(f.disk.claim(int64(len(p))))
	n, err := f.File.Write(p[:allowed])
	if err == nil && allowed < len(p) {
		err = f.full()
	}
	return n, err
}

func (f *smallFile) Allocate(size int64) error {
	if f.fit(0, int(size)) < int(size) {
		return &os.PathError{Op: "fallocate", Path: f.Name(), Err: syscall.ENOSPC}
	}
	return f.File.Allocate(size)
}
