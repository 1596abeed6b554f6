//go:build unix

package vfs

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func openFile(name string, flag int, perm os.FileMode) (File, error) {
	f, err := os.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func openDir(name string) (*os.File, error) { return os.Open(name) }
func rename(oldName, newName string) error  { return os.Rename(oldName, newName) }
func remove(name string) error              { return os.Remove(name) }

// portable returns err unchanged: it already carries the POSIX errno that callers test for.
func portable(err error) error { return err }

func freeSpace(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, err
	}
	return s.Bavail * uint64(s.Bsize), nil
}

func openFileLimit() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return limit.Cur
}

func links(info os.FileInfo) (n int, known bool) {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(s.Nlink), true
	}
	return 0, false
}
