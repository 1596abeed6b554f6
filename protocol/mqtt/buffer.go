package mqtt

import (
	"io"
	"math/bits"
	"sync"
)

const (
	idleBuffer = 512      // bytes that a connection holds between packets
	busyBuffer = 64 << 10 // the size up to which a buffer doubles while reads fill it
)

// pools holds the buffers up to busyBuffer, by the logarithm of their size.
var pools [17]sync.Pool

func poolOf(size int) *sync.Pool { return &pools[bits.TrailingZeros(uint(size))] }

// buffer holds a connection's input. It grows with the bytes that arrive, never with announced ones.
type buffer struct {
	source io.Reader
	space  *[]byte // its size is a power of two
	data   []byte  // the unconsumed part of space
	busy   int     // the size to use after a read that filled space
	filled bool
}

// fill reads more data, and invalidates what was consumed.
func (b *buffer) fill() error {
	size := idleBuffer
	if b.filled { // more has probably arrived; if not, the next packet shrinks the buffer
		b.busy = min(max(b.busy, 2*len(*b.space)), busyBuffer)
		size = b.busy
	}
	b.resize(max(size, 1<<bits.Len(uint(len(b.data)))))
	free := (*b.space)[len(b.data):]
	n, err := io.ReadAtLeast(b.source, free, 1)
	b.data, b.filled = (*b.space)[:len(b.data)+n], n == len(free)
	if err != nil && err != io.EOF && len(b.data) == 0 { // the connection may be idle
		release(b.space)
		b.space, b.data = nil, nil
	}
	return err
}

// release returns a space, which may be nil, to its pool.
func release(space *[]byte) {
	if space != nil && len(*space) <= busyBuffer {
		poolOf(len(*space)).Put(space)
	}
}

// resize moves the data to the start of a space of that size.
func (b *buffer) resize(size int) {
	old := b.space
	if old != nil && len(*old) == size {
		if cap(b.data) < size {
			b.data = append((*old)[:0], b.data...)
		}
		return
	}
	if b.space = nil; size <= busyBuffer {
		b.space, _ = poolOf(size).Get().(*[]byte)
	}
	if b.space == nil {
		b.space = new(make([]byte, size))
	}
	b.data = append((*b.space)[:0], b.data...)
	release(old)
}
