package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData relies on os.File.Sync, which uses F_FULLFSYNC on macOS. A plain fsync would leave the
// data in the drive's cache.
func syncData(f *os.File) error { return f.Sync() }

func allocate(f *os.File, size int64) error {
	for {
		var stat unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
			return wrap("fstat", f, err)
		}
		// F_PEOFPOSMODE counts from the end of the space that is already allocated.
		missing := size - stat.Blocks*512
		if missing <= 0 {
			return nil
		}
		request := unix.Fstore_t{Flags: unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: missing}
		switch err := unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &request); err {
		case unix.EINTR:
		case unix.ENOTSUP, unix.EINVAL:
			return nil // the file system cannot preallocate, so writes allocate space as needed
		default:
			return wrap("preallocate", f, err)
		}
	}
}
