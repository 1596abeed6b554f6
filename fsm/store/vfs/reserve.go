package vfs

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
)

// reserveSteps is the number of equal steps in which a Reserve releases its space.
const reserveSteps = 16

// reserveShare limits how much of the reserved disk space a single file may use: 1/reserveShare.
const reserveShare = 2

// Spacer is a file system that can report its free space.
type Spacer interface {
	// Free returns the bytes available to this process on the file system that holds dir.
	Free(dir string) (uint64, error)
}

// Free implements Spacer.
func (OS) Free(dir string) (uint64, error) { return Free(dir) }

// Reserve is a file system that sets disk space aside in a preallocated file. When a call fails
// with ENOSPC, Reserve shrinks that file by one step and retries, so essential writes continue for
// a while on a full disk. No single file may use more than half of the reserve.
//
// A failed Sync is never retried, and Allocate does not draw on the reserve. On a file system
// without preallocation, no space is actually reserved. Reserve is safe for concurrent use.
type Reserve struct {
	FS
	name string
	size int64

	mu    sync.Mutex
	left  int64            // current size of the reserve file; guarded by mu
	drawn map[string]int64 // bytes released per file since the last Fill; guarded by mu
}

// NewReserve returns a file system that keeps a reserve of size bytes in the named file. It adopts
// the file as an earlier process left it; call Fill to grow it to full size. A size of 0 removes
// the file.
func NewReserve(fs FS, name string, size int64) (*Reserve, error) {
	r := &Reserve{FS: fs, name: name, size: size, drawn: map[string]int64{}}
	info, err := fs.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return r, nil
	case err != nil:
		return nil, fmt.Errorf("stat disk reserve: %w", err)
	case size <= 0:
		return r, fs.Remove(name)
	}
	if r.left = info.Size(); r.left > size {
		return r, r.shrink(size)
	}
	return r, nil
}

// shrink truncates the reserve file to size bytes.
func (r *Reserve) shrink(size int64) error {
	f, err := r.FS.OpenFile(r.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err = errors.Join(f.Truncate(size), f.Close()); err == nil {
		r.left = size
	}
	return err
}

// Missing returns the number of bytes that Fill would allocate.
func (r *Reserve) Missing() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(0, r.size-r.left)
}

// Left returns the number of bytes that remain in the reserve.
func (r *Reserve) Left() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.left
}

// Fill restores the reserve to its full size. Call it when the disk has at least Missing bytes
// free.
func (r *Reserve) Fill() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left == r.size {
		return nil
	}
	f, err := r.FS.OpenFile(r.name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err = f.Allocate(r.size); err == nil {
		err = f.Truncate(r.size)
	}
	if err != nil {
		_ = f.Truncate(r.left) // undo a partial allocation
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		r.left = r.size
		clear(r.drawn)
	}
	return err
}

// draw frees 1/reserveSteps of the reserved space so that the named file can be written. It returns
// false if the reserve is empty, the file has used its share, or the reserve file cannot be shrunk.
func (r *Reserve) draw(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	step := min(max(r.size/reserveSteps, 1), r.left)
	if step <= 0 || r.drawn[name]+step > max(r.size/reserveShare, step) {
		return false
	}
	if r.shrink(r.left-step) != nil {
		return false
	}
	r.drawn[name] += step
	return true
}

// retry repeats call while it fails with ENOSPC and the reserve can release space for the file.
func (r *Reserve) retry(name string, call func() error) error {
	for {
		err := call()
		if !errors.Is(err, syscall.ENOSPC) || !r.draw(name) {
			return err
		}
	}
}

// OpenFile opens a file, drawing on the reserve if the disk is full. Writes to the file do the
// same.
func (r *Reserve) OpenFile(name string, flag int, perm os.FileMode) (file File, err error) {
	err = r.retry(name, func() (err error) { file, err = r.FS.OpenFile(name, flag, perm); return err })
	if err != nil {
		return nil, err
	}
	return &reserveFile{file, r}, nil
}

// MkdirAll creates directories, drawing on the reserve if the disk is full.
func (r *Reserve) MkdirAll(name string, perm os.FileMode) error {
	return r.retry(name, func() error { return r.FS.MkdirAll(name, perm) })
}

// Rename renames a file, drawing on the reserve if the disk is full.
func (r *Reserve) Rename(oldName, newName string) error {
	return r.retry(newName, func() error { return r.FS.Rename(oldName, newName) })
}

// Link creates a hard link, drawing on the reserve if the disk is full.
func (r *Reserve) Link(oldName, newName string) error {
	return r.retry(newName, func() error { return r.FS.Link(oldName, newName) })
}

type reserveFile struct {
	File
	r *Reserve
}

func (f *reserveFile) Write(p []byte) (n int, err error) {
	return f.write(len(p), func(done int) (int, error) { return f.File.Write(p[done:]) })
}

func (f *reserveFile) WriteAt(p []byte, off int64) (n int, err error) {
	return f.write(len(p), func(done int) (int, error) { return f.File.WriteAt(p[done:], off+int64(done)) })
}

// write retries a write that failed with ENOSPC, resuming after the bytes already written.
func (f *reserveFile) write(size int, write func(done int) (int, error)) (done int, err error) {
	err = f.r.retry(f.Name(), func() error {
		n, err := write(done)
		done += n
		return err
	})
	return min(done, size), err
}
