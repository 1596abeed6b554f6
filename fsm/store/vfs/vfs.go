package vfs

import (
	"errors"
	"io"
	"os"
)

// FS is a file system. Paths are slash-separated, and either absolute or relative to the working
// directory. All methods are safe for concurrent use.
type FS interface {
	// OpenFile opens a file as os.OpenFile does. A new file is durable only after both the file and
	// its directory have been synced.
	OpenFile(name string, flag int, perm os.FileMode) (File, error)
	// ReadDir returns the names in a directory, sorted.
	ReadDir(name string) ([]string, error)
	Stat(name string) (os.FileInfo, error)
	MkdirAll(name string, perm os.FileMode) error
	// Rename atomically replaces newName. The change is durable after both parent directories have
	// been synced.
	Rename(oldName, newName string) error
	// Link creates a hard link.
	Link(oldName, newName string) error
	Remove(name string) error
	RemoveAll(name string) error
	// SyncDir makes a directory's entries durable.
	SyncDir(name string) error
}

// Open opens a file for reading.
func Open(fs FS, name string) (File, error) { return fs.OpenFile(name, os.O_RDONLY, 0) }

// Create creates or truncates a file that only its owner can read, and opens it for writing.
func Create(fs FS, name string) (File, error) {
	return fs.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
}

// ErrLocked reports that a file lock is already held.
var ErrLocked = errors.New("file is already locked")

// Locker is a file system that supports exclusive locks between processes.
type Locker interface {
	// Lock creates a file if needed and locks it until the returned Closer is closed or the process
	// exits. It does not block: it returns ErrLocked if any process, including this one, holds the
	// lock.
	Lock(name string) (io.Closer, error)
}

// File is an open file. WriteAt, ReadAt and Sync may be called concurrently.
type File interface {
	io.Reader
	io.Writer
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	Stat() (os.FileInfo, error)
	Truncate(size int64) error
	// Allocate preallocates the first size bytes of the file without changing its existing
	// contents. An implementation may extend the file to do so.
	Allocate(size int64) error
	// Sync returns once all earlier writes are on stable storage (fdatasync or stronger). After an
	// error, any unsynced write may be lost, even if a later Sync succeeds.
	Sync() error
	// Map maps the first size bytes of the file, which must exist, into memory for reading. The
	// mapping stays valid until unmap is called, even after the file is closed and removed. A disk
	// error causes a memory fault in the goroutine that reads the bytes. Map fails on platforms
	// that cannot provide this.
	Map(size int) (b []byte, unmap func() error, err error)
}
