package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func syncData(f *os.File) error {
	for {
		// Retry only on EINTR. Any other error may mean that a write was lost.
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return wrap("fdatasync", f, err)
		}
	}
}

func allocate(f *os.File, size int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
		switch {
		case err == unix.EINTR:
			continue
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return nil // the file system cannot preallocate, so writes allocate space as needed
		}
		return wrap("fallocate", f, err)
	}
}

// SoleHandle tries to take a write lease, which Linux refuses while the file is open elsewhere. On
// overlayfs, a mapping refers to the underlying file, so the lease does not notice it.
func (f osFile) SoleHandle() bool {
	var s unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &s) != nil || uint32(s.Type) == unix.OVERLAYFS_SUPER_MAGIC {
		return false
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	return err == nil
}
