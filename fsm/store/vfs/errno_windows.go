package vfs

import (
	"errors"
	"syscall"

	"golang.org/x/sys/windows"
)

// portable makes a Windows disk error also match the POSIX errno that callers test for. Package
// syscall defines ENOSPC, EIO and EROFS on Windows, but no system call returns them.
func portable(err error) error {
	code, _ := errors.AsType[syscall.Errno](err)
	switch code {
	case windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED:
		return diskError{err, syscall.ENOSPC}
	case windows.ERROR_CRC, windows.ERROR_IO_DEVICE, windows.ERROR_READ_FAULT, windows.ERROR_WRITE_FAULT,
		windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_FILE_CORRUPT, windows.ERROR_DISK_CORRUPT,
		windows.ERROR_DEVICE_HARDWARE_ERROR:
		return diskError{err, syscall.EIO}
	case windows.ERROR_WRITE_PROTECT:
		return diskError{err, syscall.EROFS}
	}
	return err
}

type diskError struct {
	error
	posix syscall.Errno
}

func (e diskError) Unwrap() error        { return e.error }
func (e diskError) Is(target error) bool { return target == e.posix }
