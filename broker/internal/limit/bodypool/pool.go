package bodypool

import (
	"math/bits"
	"sync"
	"testing"
)

// Buffers of more than MinBytes and up to MaxBytes are pooled. The largest holds a body of 1 MiB with
// its properties.
const (
	MinBytes = 16 << 10
	MaxBytes = 1280 << 10
)

const poison = 0xdb

var pools [25]sync.Pool // of *[]byte, by class

// Covers reports whether buffers of a size are pooled.
func Covers(size int) bool { return size > MinBytes && size <= MaxBytes }

// classOf rounds a size up by at most a quarter.
func classOf(size int) (class, capacity int) {
	doublings := bits.Len(uint(size-1)/MinBytes) - 1
	step := MinBytes / 4 << doublings
	steps := (size + step - 1) / step // 5 to 8
	return 4*doublings + steps - 5, steps * step
}

// Get returns an empty buffer with at least the given capacity.
func Get(size int) []byte {
	if !Covers(size) {
		return make([]byte, 0, size)
	}
	class, capacity := classOf(size)
	if b, ok := pools[class].Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, 0, capacity)
}

// Put takes back a buffer, with all of its capacity. It ignores one of a size that is not pooled.
func Put(b []byte) {
	if !Covers(cap(b)) {
		return
	}
	if testing.Testing() {
		b = append(b[:0], poison)[:cap(b)]
		for n := 1; n < len(b); n *= 2 {
			copy(b[n:], b[:n])
		}
	}
	if class, capacity := classOf(cap(b)); capacity == cap(b) {
		pools[class].Put(new(b[:0]))
	}
}
