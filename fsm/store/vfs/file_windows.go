package vfs

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// windowsFile is an open file whose errors also match the corresponding POSIX errno.
type windowsFile struct {
	osFile
	name string // as passed to OpenFile
}

func (f windowsFile) Name() string              { return f.name }
func (f windowsFile) Truncate(size int64) error { return portable(f.File.Truncate(size)) }

func (f windowsFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	return n, portable(err)
}

func (f windowsFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, portable(err)
}

func (f windowsFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	return n, portable(err)
}

func (f windowsFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	return n, portable(err)
}

// syncData relies on os.File.Sync, which calls FlushFileBuffers.
func syncData(f *os.File) error { return portable(f.Sync()) }

func allocate(f *os.File, size int64) error {
	// An allocation size below the file's size would truncate the file.
	if info, err := f.Stat(); err != nil || info.Size() >= size {
		return portable(err)
	}
	err := windows.SetFileInformationByHandle(windows.Handle(f.Fd()), windows.FileAllocationInfo,
		(*byte)(unsafe.Pointer(&size)), uint32(unsafe.Sizeof(size)))
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
		return nil // the file system cannot preallocate, so writes allocate space as needed
	}
	return wrap("allocate", f, err)
}
