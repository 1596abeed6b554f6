// Package spool keeps messages on disk that a node has to read but has no memory for. The files are not
// synced and do not outlast the process, so the messages must not be acknowledged to their sender yet.
package spool

import (
	"cmp"
	"io"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	// blockBytes is charged for each file in addition to its contents.
	blockBytes = 4 << 10
	// maxFiles bounds the inodes, and the memory that describes the files.
	maxFiles = 1 << 15
)

// Spool is a directory of temporary files. A nil Spool has no capacity. Safe for concurrent use.
type Spool struct {
	files vfs.FS
	dir   string
	spare func() uint64

	mu     sync.Mutex
	all    usage            // guarded by mu
	vhosts map[uint64]usage // guarded by mu
	last   uint64           // number of the newest file; guarded by mu
}

type usage struct{ bytes, files uint64 }

// New returns a spool in dir, and removes what an earlier process left there. spare returns the
// free disk space in bytes that is not needed otherwise, of which the spool uses at most half.
func New(files vfs.FS, dir string, spare func() uint64) *Spool {
	_ = files.RemoveAll(dir) // Create overwrites what remains
	return &Spool{files: files, dir: dir, spare: spare, vhosts: map[uint64]usage{}}
}

// File is written once, closed, and then read or removed.
type File struct {
	spool *Spool
	vhost uint64
	name  string
	size  int
	out   vfs.File // nil once closed
	err   error    // of the first failed write
}

// Create returns a file for size bytes, or nil if the vhost's share of the disk cannot take it.
func (s *Spool) Create(vhost uint64, size int) *File {
	if s == nil {
		return nil
	}
	spare := s.spare()
	s.mu.Lock()
	s.last++
	f := &File{spool: s, vhost: vhost, name: filepath.Join(s.dir, strconv.FormatUint(s.last, 10)), size: size}
	own, bytes := s.vhosts[vhost], uint64(size)+blockBytes
	fits := fairshare.Fits(bytes, own.bytes, s.all.bytes, spare) && fairshare.Fits(1, own.files, s.all.files, maxFiles)
	s.all, s.vhosts[vhost] = usage{s.all.bytes + bytes, s.all.files + 1}, usage{own.bytes + bytes, own.files + 1}
	s.mu.Unlock()
	if fits && s.files.MkdirAll(s.dir, 0o700) == nil {
		if out, err := vfs.Create(s.files, f.name); err == nil {
			f.out = out
			return f
		}
	}
	f.Remove()
	return nil
}

// Append writes to the file. Close reports a failure.
func (f *File) Append(p []byte) {
	if f.err == nil {
		_, f.err = f.out.Write(p)
	}
}

// Close ends the writing, and returns its first error.
func (f *File) Close() error {
	if f.out != nil {
		f.err, f.out = cmp.Or(f.err, f.out.Close()), nil
	}
	return f.err
}

// Read returns the contents of a closed file.
func (f *File) Read() ([]byte, error) { return f.ReadRange(0, f.size) }

// ReadRange is Read for n bytes at an offset.
func (f *File) ReadRange(offset, n int) ([]byte, error) {
	in, err := vfs.Open(f.spool.files, f.name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	contents := make([]byte, n)
	_, err = io.ReadFull(io.NewSectionReader(in, int64(offset), int64(n)), contents)
	return contents, err
}

// Remove deletes the file. It must be called once.
func (f *File) Remove() {
	s := f.spool
	_ = f.Close()
	_ = s.files.Remove(f.name) // the next start tries again
	s.mu.Lock()
	defer s.mu.Unlock()
	own, bytes := s.vhosts[f.vhost], uint64(f.size)+blockBytes
	s.all, s.vhosts[f.vhost] = usage{s.all.bytes - bytes, s.all.files - 1}, usage{own.bytes - bytes, own.files - 1}
	if own.files == 1 {
		delete(s.vhosts, f.vhost)
	}
}
