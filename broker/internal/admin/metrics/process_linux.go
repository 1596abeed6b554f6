package metrics

import (
	"fmt"
	"os"
	"syscall"
)

// residentBytes returns the resident set size of the process.
func residentBytes() (n uint64, ok bool) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, false
	}
	var size, pages uint64
	_, err = fmt.Sscan(string(text), &size, &pages)
	return pages * uint64(os.Getpagesize()), err == nil
}

// storageBytes returns the bytes that the process has read from and written to block devices.
func storageBytes() (read, written uint64, ok bool) {
	const blockBytes = 512
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return uint64(usage.Inblock) * blockBytes, uint64(usage.Oublock) * blockBytes, err == nil
}
