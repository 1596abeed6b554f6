package config

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"unsafe"

	"golang.org/x/sys/unix"
)

// AskForHugePages has the kernel back so many bytes of the heap with huge pages (--huge-pages). A body is copied into memory that
// is touched for the first time, and each small page costs a fault then. The runtime does not ask for them by itself; but what it has
// mapped once it uses again first, and what the kernel was told of that stays.
func (s *Serve) AskForHugePages() error {
	size := s.hugeBytes()
	if size < hugePage {
		return nil
	}
	room := make([]byte, size+hugePage) // takes addresses; no memory until it is touched
	first := hugePage - int(uintptr(unsafe.Pointer(&room[0]))%hugePage)
	err := unix.Madvise(room[first:first+int(size)/hugePage*hugePage], unix.MADV_HUGEPAGE)
	runtime.KeepAlive(room)
	debug.FreeOSMemory() // from here on it is the heap's, and nothing of it counts as taken
	if err != nil {
		return fmt.Errorf("ask for huge pages (--huge-pages): %w", err)
	}
	return nil
}
