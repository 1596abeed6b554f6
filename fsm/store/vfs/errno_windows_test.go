package vfs

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/windows"
)

func TestWindowsDiskErrorsMatchPOSIXErrors(t *testing.T) {
	for code, want := range map[syscall.Errno]error{
		windows.ERROR_DISK_FULL:      syscall.ENOSPC,
		windows.ERROR_CRC:            syscall.EIO,
		windows.ERROR_WRITE_PROTECT:  syscall.EROFS,
		windows.ERROR_FILE_NOT_FOUND: os.ErrNotExist,
	} {
		err := portable(pathError("write", "log", code))
		if _, hasPath := errors.AsType[*os.PathError](err); !hasPath || !errors.Is(err, want) || !errors.Is(err, code) {
			t.Errorf("got %#v, want a path error that matches %q and %q", err, want, code)
		}
	}
	for _, err := range []error{nil, io.EOF} {
		if got := portable(err); got != err {
			t.Errorf("%v became %v", err, got)
		}
	}
}
