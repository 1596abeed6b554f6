package vfs

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/windows"
)

var _ Locker = OS{}

// Lock implements Locker with LockFileEx.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, portable(err)
	}
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err = windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, new(windows.Overlapped))
	if err == nil {
		return fileLock{f}, nil
	}
	_ = f.Close()
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		err = ErrLocked
	}
	return nil, pathError("lock", name, err)
}

type fileLock struct{ file *os.File }

// Close unlocks explicitly, because Windows may delay releasing the locks of a closed file.
func (l fileLock) Close() error {
	err := windows.UnlockFileEx(windows.Handle(l.file.Fd()), 0, 1, 0, new(windows.Overlapped))
	return errors.Join(wrap("unlock", l.file, err), l.file.Close())
}
