package config

import (
	"bytes"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestReservingHugePagesTouchesNoMemory(t *testing.T) {
	const size = 256 << 20
	for round := range 2 { // the second round reuses the range of the first
		page := unix.Getpagesize()
		heap, pages := allocateUntouched(size+page), make([]byte, size/page)
		heap = heap[page-int(uintptr(unsafe.Pointer(&heap[0]))%uintptr(page)):]
		if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&heap[0])), size,
			uintptr(unsafe.Pointer(&pages[0]))); errno != 0 {
			t.Fatal(errno)
		}
		if resident := bytes.Count(pages, []byte{1}); resident > len(pages)/2 {
			t.Errorf("round %d: %d of %d pages are resident", round, resident, len(pages))
		}
		runtime.GC()
	}
}
