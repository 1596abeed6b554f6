//go:build unix

package main

import (
	"io/fs"
	"syscall"
)

// allocation returns a file's inode number and the bytes that it occupies on disk.
func allocation(info fs.FileInfo) (inode uint64, bytes int64) {
	stat := info.Sys().(*syscall.Stat_t)
	return stat.Ino, stat.Blocks * 512
}
