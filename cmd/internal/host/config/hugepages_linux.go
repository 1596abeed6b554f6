package config

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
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
	heap := allocateUntouched(int(size) + hugePageSize)
	first := hugePageSize - int(uintptr(unsafe.Pointer(&heap[0]))%hugePageSize)
	err := unix.Madvise(heap[first:first+int(size)/hugePageSize*hugePageSize], unix.MADV_HUGEPAGE)
	runtime.KeepAlive(heap)
	debug.FreeOSMemory() // return the range to the heap, where it counts as free
	if err != nil {
		return fmt.Errorf("enable huge pages (--huge-pages): %w", err)
	}
	return nil
}

// allocateUntouched reserves heap address space, but no physical memory. make would clear the whole
// range if it began in memory that was used before, and a strings.Builder never does.
func allocateUntouched(size int) []byte {
	var b strings.Builder
	b.Grow(size)
	b.WriteByte(0)
	return unsafe.Slice(unsafe.StringData(b.String()), size)
}
