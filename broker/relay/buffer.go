package relay

import (
	"net"
	"sync"
)

// Sizes of a direction's buffer, in bytes: a connection that waits holds idleBuffer each way; while more has come than
// fits, one of busyBuffer, which takes a whole frame of AMQP's default size.
const (
	idleBuffer = 4 << 10
	busyBuffer = 128 << 10
)

var busyBuffers = sync.Pool{New: func() any { return new([busyBuffer]byte) }}

// buffer is one direction's: what came from a connection and is not passed on yet. There may be thousands, so a large buffer is
// held only by those that have much to pass on, and not by those that wait.
type buffer struct {
	idle [idleBuffer]byte
	busy *[busyBuffer]byte
	held int                 // bytes at the beginning
	next func() (int, error) // reads behind them
}

func newBuffer(from net.Conn) *buffer {
	b := &buffer{}
	if b.next = b.readerOf(from); b.next == nil {
		b.next = b.plainReader(from)
	}
	return b
}

// read waits for something to come and returns all that is held then. What was held must be less than busyBuffer.
func (b *buffer) read() ([]byte, error) {
	n, err := b.next()
	b.held += n
	b.shrink() // it may take long to pass on
	return b.space()[:b.held], err
}

// plainReader reads from connections that do not tell when something has come. How large the buffer must be is guessed: more waits, most
// likely, when the last read has filled it.
func (b *buffer) plainReader(from net.Conn) func() (int, error) {
	full := false
	return func() (int, error) {
		if full {
			b.grow()
		} else {
			b.shrink()
		}
		room := b.space()[b.held:]
		n, err := from.Read(room)
		full = n == len(room)
		return n, err
	}
}

// drop forgets the first n bytes, which were passed on.
func (b *buffer) drop(n int) {
	all := b.space()[:b.held]
	b.held = copy(all, all[n:])
}

func (b *buffer) space() []byte {
	if b.busy != nil {
		return b.busy[:]
	}
	return b.idle[:]
}

// grow takes a large buffer.
func (b *buffer) grow() {
	if b.busy == nil {
		b.busy = busyBuffers.Get().(*[busyBuffer]byte)
		copy(b.busy[:], b.idle[:b.held])
	}
}

// shrink gives the large buffer back unless it is needed for what is held.
func (b *buffer) shrink() {
	if b.held < idleBuffer {
		copy(b.idle[:], b.space()[:b.held])
		b.release()
	}
}

// release gives the large buffer back.
func (b *buffer) release() {
	if b.busy != nil {
		busyBuffers.Put(b.busy)
		b.busy = nil
	}
}
