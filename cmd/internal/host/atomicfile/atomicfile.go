package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// syncBytes is the most data that a File leaves unsynced. One large fsync would stall the log of a
// node on the same disk.
const syncBytes = 4 << 20

// createdMode is the mode of a temporary file.
const createdMode = 0o600

// Replace writes a file atomically: a reader sees either the old or the new content.
func Replace(path string, data []byte, mode fs.FileMode) error {
	f, err := Create(path, mode)
	if err != nil {
		return err
	}
	defer f.Discard()
	if _, err := f.Write(data); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return f.Commit()
}

// File is the new content of a file. It has a temporary name until Commit.
type File struct {
	temporary *os.File
	path      string
	mode      fs.FileMode
	unsynced  int
}

// Create begins to replace or create the file at path. The caller must call Discard.
func Create(path string, mode fs.FileMode) (*File, error) {
	temporary, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return nil, err
	}
	return &File{temporary: temporary, path: path, mode: mode}, nil
}

// CreateAs is like Create with a given temporary name, so that a repetition after a crash leaves no
// file behind.
func CreateAs(name, path string, mode fs.FileMode) (*File, error) {
	_ = os.Remove(name) // if it fails, so does OpenFile
	temporary, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, createdMode)
	if err != nil {
		return nil, err
	}
	return &File{temporary: temporary, path: path, mode: mode}, nil
}

// CommitAs is like Commit with another path, for a name that depends on the content.
func (f *File) CommitAs(path string) error {
	f.path = path
	return f.Commit()
}

// Write appends to the new content.
func (f *File) Write(b []byte) (int, error) {
	n, err := f.temporary.Write(b)
	f.unsynced += n
	if err == nil && f.unsynced >= syncBytes {
		f.unsynced, err = 0, f.temporary.Sync()
	}
	return n, err
}

// Commit fsyncs the content and gives it its name.
func (f *File) Commit() error {
	var err error
	if f.mode != createdMode { // many network file systems refuse chmod
		err = f.temporary.Chmod(f.mode)
	}
	err = errors.Join(err, f.temporary.Sync(), f.temporary.Close())
	if err == nil {
		err = os.Rename(f.temporary.Name(), f.path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	// Windows and some network file systems cannot fsync a directory.
	if dir, err := os.Open(filepath.Dir(f.path)); err == nil {
		_, _ = dir.Sync(), dir.Close()
	}
	return nil
}

// Discard removes the new content unless it has been committed.
func (f *File) Discard() { _, _ = f.temporary.Close(), os.Remove(f.temporary.Name()) }

// ReplaceOrOverwrite is like Replace, but writes in place if the file is a mount point or its directory
// is not writable.
func ReplaceOrOverwrite(path string, data []byte, mode fs.FileMode) error {
	err := Replace(path, data, mode)
	if needsOverwrite(err) {
		return os.WriteFile(path, data, mode)
	}
	return err
}

func needsOverwrite(err error) bool {
	return errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission)
}
