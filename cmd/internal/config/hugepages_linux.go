package config

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"unsafe"

	"golang.org/x/sys/unix"
)

// EnableHugePages asks the kernel to back part of the heap with huge pages (--huge-pages).
//
// Message bodies are copied into untouched memory, which costs one fault per small page. The Go
// runtime does not request huge pages, but it reuses address ranges that it has already mapped.
// This function therefore allocates a range, advises the kernel about it and frees it.
func (s *Serve) EnableHugePages() error {
	size := s.hugeBytes()
	if size < hugePageSize {
		return nil
	}
	heap := make([]byte, size+hugePageSize) // reserves address space, but no physical memory
	first := hugePageSize - int(uintptr(unsafe.Pointer(&heap[0]))%hugePageSize)
	err := unix.Madvise(heap[first:first+int(size)/hugePageSize*hugePageSize], unix.MADV_HUGEPAGE)
	runtime.KeepAlive(heap)
	debug.FreeOSMemory() // return the range to the heap, where it counts as free
	if err != nil {
		return fmt.Errorf("enable huge pages (--huge-pages): %w", err)
	}
	return nil
}
