package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/windows"
)

// Files are opened, renamed and removed through os.Root. Unlike the functions of package os, it
// opens with FILE_SHARE_DELETE and asks for POSIX semantics, so an open file can be renamed,
// replaced or removed, and its name reused at once.

func openFile(name string, flag int, perm os.FileMode) (File, error) {
	var f *os.File
	err := inParent(name, func(parent *os.Root, base string) (err error) {
		f, err = parent.OpenFile(base, flag, perm)
		return err
	})
	if err != nil {
		return nil, portable(pathError("open", name, err))
	}
	return windowsFile{osFile{f}, name}, nil
}

func remove(name string) error {
	if err := retryInUse(func() error { return inParent(name, (*os.Root).Remove) }); err != nil {
		return portable(pathError("remove", name, err))
	}
	return nil
}

// rename can replace an open file only if both names are in the same directory.
func rename(oldName, newName string) error {
	err := retryInUse(func() error {
		if filepath.Dir(oldName) != filepath.Dir(newName) {
			return errors.Unwrap(os.Rename(oldName, newName))
		}
		return inParent(oldName, func(parent *os.Root, base string) error {
			return parent.Rename(base, filepath.Base(newName))
		})
	})
	if err != nil {
		return portable(&os.LinkError{Op: "rename", Old: oldName, New: newName, Err: err})
	}
	return nil
}

// inParent opens the parent directory of name and calls op with it and the base name. It strips the
// path from any error, so that the caller can add the full path.
func inParent(name string, op func(parent *os.Root, base string) error) error {
	name = filepath.Clean(name)
	parent, err := os.OpenRoot(filepath.Dir(name))
	if err == nil {
		defer parent.Close()
		err = op(parent, filepath.Base(name))
	}
	if cause := errors.Unwrap(err); cause != nil {
		return cause
	}
	return err
}

// retryInUse repeats op for about half a second while another handle blocks it. Virus scanners
// open new files briefly, and a directory cannot be renamed while a file in it is being read.
func retryInUse(op func() error) error {
	for wait := time.Millisecond; ; wait *= 2 {
		err := op()
		inUse := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !inUse || wait > 500*time.Millisecond {
			return err
		}
		time.Sleep(wait)
	}
}

// openDir opens a directory with the write access that FlushFileBuffers requires.
func openDir(name string) (*os.File, error) {
	d, err := os.OpenFile(name, os.O_WRONLY|windows.O_FILE_FLAG_BACKUP_SEMANTICS, 0)
	return d, portable(err)
}

func freeSpace(dir string) (free uint64, err error) {
	name, err := windows.UTF16PtrFromString(filepath.Clean(dir) + `\`) // a network share needs the trailing backslash
	if err != nil {
		return 0, err
	}
	err = windows.GetDiskFreeSpaceEx(name, &free, nil, nil)
	return free, err
}

// openFileLimit returns 0: Windows has no configurable limit on handles.
func openFileLimit() uint64 { return 0 }

func links(os.FileInfo) (n int, known bool) { return 0, false }
