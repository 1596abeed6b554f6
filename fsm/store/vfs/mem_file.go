package vfs

import (
	"io"
	"os"
	"slices"
	"syscall"
)

// memFile is an open file of a Mem. Mem.mu guards its fields.
type memFile struct {
	m      *Mem
	n      *node
	name   string
	epoch  int
	flag   int
	off    int64
	closed bool
}

// enter locks the file system and fails if the file was closed or invalidated by Crash. The caller
// must unlock, even after an error.
func (f *memFile) enter(op string) error {
	f.m.mu.Lock()
	if f.closed || f.epoch != f.m.epoch {
		return pathError(op, f.name, os.ErrClosed)
	}
	return nil
}

func (f *memFile) Name() string { return f.name }

func (f *memFile) Read(p []byte) (int, error) {
	err := f.enter("read")
	defer f.m.mu.Unlock()
	if err != nil {
		return 0, err
	}
	n, err := f.readAt(p, f.off)
	f.off += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	err := f.enter("read")
	defer f.m.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return f.readAt(p, off)
}

func (f *memFile) readAt(p []byte, off int64) (int, error) {
	if off < 0 || f.n.isDir() {
		return 0, pathError("read", f.name, os.ErrInvalid)
	}
	if len(p) == 0 {
		return 0, nil
	}
	if off >= int64(len(f.n.data)) {
		return 0, io.EOF
	}
	if f.n.badOffset > 0 && off <= f.n.badOffset && f.n.badOffset < off+int64(len(p)) {
		return 0, pathError("read", f.name, syscall.EIO)
	}
	n := copy(p, f.n.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) Write(p []byte) (int, error) {
	err := f.enter("write")
	defer f.m.mu.Unlock()
	if err != nil {
		return 0, err
	}
	if f.flag&os.O_APPEND != 0 {
		f.off = int64(len(f.n.data))
	}
	n, err := f.writeAt(p, f.off)
	f.off += int64(n)
	return n, err
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	err := f.enter("write")
	defer f.m.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return f.writeAt(p, off)
}

func (f *memFile) writeAt(p []byte, off int64) (int, error) {
	if off < 0 || f.n.isDir() || f.flag&(os.O_WRONLY|os.O_RDWR) == 0 {
		return 0, pathError("write", f.name, os.ErrInvalid)
	}
	if len(p) > 0 {
		f.n.write(dataOp{off, slices.Clone(p)})
	}
	return len(p), nil
}

func (f *memFile) Close() error {
	err := f.enter("close")
	defer f.m.mu.Unlock()
	f.closed = true
	if err == nil {
		f.n.handles--
	}
	return err
}

func (f *memFile) SoleHandle() bool {
	err := f.enter("stat")
	defer f.m.mu.Unlock()
	return err == nil && f.n.handles == 1
}

func (f *memFile) Stat() (os.FileInfo, error) {
	err := f.enter("stat")
	defer f.m.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return f.m.info(f.n, f.name), nil
}

func (f *memFile) Truncate(size int64) error {
	err := f.enter("truncate")
	defer f.m.mu.Unlock()
	if err != nil {
		return err
	}
	f.n.write(dataOp{off: size})
	return nil
}

// Allocate does nothing, because Mem does not track disk space.
func (f *memFile) Allocate(int64) error {
	err := f.enter("allocate")
	defer f.m.mu.Unlock()
	return err
}

// Map returns a copy of the file's first size bytes. A copy behaves like a real mapping, because
// mapped files are never written again.
func (f *memFile) Map(size int) ([]byte, func() error, error) {
	b := make([]byte, size)
	_, err := f.ReadAt(b, 0)
	return b, func() error { return nil }, err
}

func (f *memFile) Sync() error {
	err := f.enter("sync")
	defer f.m.mu.Unlock()
	if err != nil {
		return err
	}
	for _, op := range f.n.pending {
		f.n.synced = op.apply(f.n.synced)
	}
	f.n.pending = nil
	return nil
}

// LoseUnsynced simulates a failed fsync. Writes since the last Sync stay readable but do not
// survive a crash, even if a later Sync succeeds.
func (f *memFile) LoseUnsynced() {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.n.pending = nil
}
