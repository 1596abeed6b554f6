//go:build !linux

package metrics

// These figures are measured only on Linux.

func residentBytes() (n uint64, ok bool)            { return 0, false }
func storageBytes() (read, written uint64, ok bool) { return 0, 0, false }
