package vfstest

import (
	"os"
	"syscall"
)

// fileUsage returns an ID that all hard links of a file share, and the bytes the file occupies.
func fileUsage(name string) (id uint64, bytes int64, err error) {
	wide, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return 0, 0, err
	}
	// A handle without access rights does not conflict with other handles.
	h, err := syscall.CreateFile(wide, 0, 0, nil, syscall.OPEN_EXISTING, 0, 0)
	if err != nil {
		return 0, 0, err
	}
	defer syscall.CloseHandle(h)
	var info syscall.ByHandleFileInformation
	err = syscall.GetFileInformationByHandle(h, &info)
	id = uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)
	return id, int64(info.FileSizeHigh)<<32 | int64(info.FileSizeLow), err
}

// occupied returns the disk space that a file uses. On Windows this excludes preallocated space.
func occupied(info os.FileInfo) int64 { return info.Size() }
