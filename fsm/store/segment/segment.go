// Package segment owns the files of the Raft log, which the log shares with the message store: a
// message body stays where the log wrote it, and a snapshot keeps it with a hard link.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The invariant is that a linked segment is never recycled, truncated or rewritten while it has a
// name (rule 16). Every such change passes through [File], which enforces three rules:
//
//   - Only a sealed segment is linked.
//   - A sealed segment is neither written nor truncated.
//   - A segment is recycled only if this process created it, never linked it and is not reading it.
//     Nothing records the links of earlier processes, so all their segments count as linked.
//
// The package starts no goroutines, and holds no lock during I/O.
package segment

import (
	"errors"
	"os"
	"sync"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// ErrRetired reports that a segment is no longer part of the log.
var ErrRetired = errors.New("the log segment has been removed")

var (
	errSealed   = errors.New("the log segment is sealed")
	errUnsealed = errors.New("the log segment is still being written")
)

// Position locates the data of a log entry. File is nil if the entry is not in a segment.
type Position struct {
	File   *File
	Offset uint32
}

// Log describes the log that a segment belongs to.
type Log struct {
	FS       vfs.FS
	Capacity int64 // the usual size of a full segment, in bytes
	// Roll syncs and seals the segment if it is the log's last one.
	Roll func(*File) error
}

// File is an open segment. It is safe for concurrent use, but only one goroutine at a time may
// write, seal or retire it.
type File struct {
	log  Log
	file vfs.File

	mu      sync.Mutex
	end     int64
	pins    int
	sealed  bool
	linked  bool
	retired bool
}

// New takes ownership of a segment that this process has created.
func New(log Log, f vfs.File) *File { return &File{log: log, file: f} }

// Inherit takes ownership of a segment that an earlier process created. Only the log's last segment
// stays writable.
func Inherit(log Log, f vfs.File, last bool) *File {
	return &File{log: log, file: f, linked: true, sealed: !last}
}

// Name returns the segment's path in the log.
func (f *File) Name() string { return f.file.Name() }

// Stat describes the file.
func (f *File) Stat() (os.FileInfo, error) { return f.file.Stat() }

// Sync returns once all earlier writes are on stable storage.
func (f *File) Sync() error { return f.file.Sync() }

// DropCache is vfs.DropCache.
func (f *File) DropCache(off, size int64) { vfs.DropCache(f.file, off, size) }

// ReadAt implements io.ReaderAt. It returns ErrRetired if the file may have been recycled.
func (f *File) ReadAt(b []byte, off int64) (int, error) {
	if !f.Pin() {
		return 0, ErrRetired
	}
	defer f.Unpin()
	return f.file.ReadAt(b, off)
}

// WriteAt implements io.WriterAt. It fails once the segment is sealed.
func (f *File) WriteAt(b []byte, off int64) (int, error) {
	if f.Sealed() {
		return 0, errSealed
	}
	return f.file.WriteAt(b, off)
}

// Allocate preallocates the segment's capacity. After a failure it releases any partial allocation.
func (f *File) Allocate() error {
	info, err := f.file.Stat()
	if err != nil || f.Sealed() || info.Size() >= f.log.Capacity {
		return err
	}
	if err = f.file.Allocate(f.log.Capacity); err != nil {
		_ = f.file.Truncate(info.Size())
	}
	return err
}

// SetEnd records the offset at which the log's entries end.
func (f *File) SetEnd(end int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.end = end
}

// Size returns the bytes that hold entries, and the usual size of a full segment.
func (f *File) Size() (used, capacity int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.end, f.log.Capacity
}

// Sealed reports whether the segment is immutable.
func (f *File) Sealed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sealed
}

// Seal releases the space after end and makes the segment immutable. The bytes before end must be
// synced. Seal does nothing if the segment is already sealed.
func (f *File) Seal(end int64) error {
	if f.Sealed() {
		return nil
	}
	if err := f.file.Truncate(end); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sealed, f.end = true, end
	return nil
}

// Link seals the segment and creates a hard link to it. The contents are durable; the link is not.
func (f *File) Link(name string) error {
	if !f.Pin() {
		return ErrRetired
	}
	defer f.Unpin()
	if err := f.log.Roll(f); err != nil {
		return err
	}
	if !f.Sealed() {
		return errUnsealed
	}
	if err := f.log.FS.Link(f.Name(), name); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linked = true
	return nil
}

// Pin keeps the segment readable until Unpin, even if it is retired. It returns false if it is too
// late for that.
func (f *File) Pin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retired && f.pins == 0 {
		return false
	}
	f.pins++
	return true
}

// Unpin ends a successful Pin.
func (f *File) Unpin() {
	f.mu.Lock()
	f.pins--
	last := f.retired && f.pins == 0
	f.mu.Unlock()
	if last {
		_ = f.file.Close() // the log no longer depends on the file
	}
}

// Retire ends the log's use of the segment, and closes it once it is not pinned. Unless the file is
// recyclable, the log may only remove its own name for it.
func (f *File) Retire() (recyclable bool, err error) {
	f.mu.Lock()
	f.retired = true
	pinned, linked := f.pins > 0, f.linked
	f.mu.Unlock()
	if pinned {
		return false, nil
	}
	return !linked, f.file.Close()
}
