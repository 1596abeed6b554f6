package vfs

import "golang.org/x/sys/unix"

func (f osFile) dropCache(off, size int64) {
	_ = unix.Fadvise(int(f.Fd()), off, size, unix.FADV_DONTNEED)
}
