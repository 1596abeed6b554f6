package vfs

import (
	"os"
)

// OS is the operating system's file system. Its zero value is ready to use.
type OS struct{}

var _ FS = OS{}

// OpenFile opens a file as os.OpenFile does. The file can be renamed or removed while it is open.
func (OS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	return openFile(name, flag, perm)
}

// ReadDir returns the names in a directory, sorted.
func (OS) ReadDir(name string) ([]string, error) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return nil, portable(err)
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

func (OS) Stat(name string) (os.FileInfo, error)        { return os.Stat(name) }
func (OS) MkdirAll(name string, perm os.FileMode) error { return portable(os.MkdirAll(name, perm)) }
func (OS) Rename(oldName, newName string) error         { return rename(oldName, newName) }
func (OS) Link(oldName, newName string) error           { return portable(os.Link(oldName, newName)) }
func (OS) Remove(name string) error                     { return remove(name) }
func (OS) RemoveAll(name string) error                  { return portable(os.RemoveAll(name)) }

// SyncDir makes a directory's entries durable.
func (OS) SyncDir(name string) error {
	d, err := openDir(name)
	if err != nil {
		return err
	}
	err = d.Sync()
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	return portable(err)
}

// Free returns the bytes available to this process on the file system that holds dir.
func Free(dir string) (uint64, error) { return freeSpace(dir) }

// OpenFiles returns how many files and network connections this process may have open at once,
// or 0 if no limit is known.
func OpenFiles() uint64 { return openFileLimit() }

type osFile struct{ *os.File }

// Sync flushes the data and the metadata needed to read it back, including the file's size.
func (f osFile) Sync() error { return syncData(f.File) }

// Allocate reserves disk space without changing the file's size. It does nothing on file systems
// that cannot preallocate.
func (f osFile) Allocate(size int64) error { return allocate(f.File, size) }

func wrap(op string, f *os.File, err error) error {
	if err == nil {
		return nil
	}
	return portable(pathError(op, f.Name(), err))
}
