package relay

import (
	"net"
	"sync"
)

// Buffer sizes in bytes for one direction of a relayed connection. An idle connection holds only a
// small buffer. A busy one borrows a large buffer from a pool, which fits a frame of AMQP's default
// maximum size.
const (
	idleBuffer = 4 << 10
	busyBuffer = 128 << 10
)

// tlsRecord is the most plain text in one TLS record, in bytes.
const tlsRecord = 16 << 10

var busyBuffers = sync.Pool{New: func() any { return new([busyBuffer]byte) }}

// buffer holds the bytes read from a connection and not yet forwarded. A node may relay thousands
// of connections, so each holds a large buffer only while it has data to forward.
type buffer struct {
	idle     [idleBuffer]byte
	busy     *[busyBuffer]byte
	buffered int                 // number of buffered bytes, at the start of the buffer
	next     func() (int, error) // reads more data after the buffered bytes
}

func newBuffer(from net.Conn) *buffer {
	b := &buffer{}
	if b.next = b.socketReader(from); b.next == nil {
		b.next = b.plainReader(from)
	}
	return b
}

// read waits for data and returns all buffered bytes. The caller must ensure that fewer than
// busyBuffer bytes are already buffered, so that there is space to read into.
func (b *buffer) read() ([]byte, error) {
	n, err := b.next()
	b.buffered += n
	b.shrink() // give up the large buffer if possible, because forwarding the data may block for a long time
	return b.space()[:b.buffered], err
}

// plainReader returns a read function for connections that cannot signal readiness. It uses the
// large buffer if the previous read filled the buffer or ended with a full TLS record, since more
// data is then likely to be waiting.
func (b *buffer) plainReader(from net.Conn) func() (int, error) {
	full, burst := false, 0 // burst counts the bytes since the last short read, modulo tlsRecord
	return func() (int, error) {
		if full {
			b.grow()
		} else {
			b.shrink()
		}
		free := b.space()[b.buffered:]
		n, err := from.Read(free)
		burst = (burst + n) % tlsRecord
		if full = n == len(free) || n > 0 && burst == 0; !full {
			burst = 0
		}
		return n, err
	}
}

// drop removes the first n bytes after they have been forwarded.
func (b *buffer) drop(n int) {
	all := b.space()[:b.buffered]
	b.buffered = copy(all, all[n:])
}

func (b *buffer) space() []byte {
	if b.busy != nil {
		return b.busy[:]
	}
	return b.idle[:]
}

// grow switches to a large buffer from the pool.
func (b *buffer) grow() {
	if b.busy == nil {
		b.busy = busyBuffers.Get().(*[busyBuffer]byte)
		copy(b.busy[:], b.idle[:b.buffered])
	}
}

// shrink switches back to the small buffer if the buffered bytes fit in it.
func (b *buffer) shrink() {
	if b.buffered < idleBuffer {
		copy(b.idle[:], b.space()[:b.buffered])
		b.release()
	}
}

// release returns the large buffer, if any, to the pool.
func (b *buffer) release() {
	if b.busy != nil {
		busyBuffers.Put(b.busy)
		b.busy = nil
	}
}
