//go:build unix

package vfstest

import (
	"os"
	"syscall"
)

// fileUsage returns an ID that all hard links of a file share, and the bytes the file occupies.
func fileUsage(name string) (id uint64, bytes int64, err error) {
	info, err := os.Lstat(name)
	if err != nil {
		return 0, 0, err
	}
	return info.Sys().(*syscall.Stat_t).Ino, occupied(info), nil
}

// occupied returns the disk space that a file uses, including preallocated blocks and written data
// that has no blocks yet.
func occupied(info os.FileInfo) int64 {
	return max(info.Size(), info.Sys().(*syscall.Stat_t).Blocks*512)
}
