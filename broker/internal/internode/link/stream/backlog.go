package stream

import (
	"slices"
	"sync"
)

// chunkSize is the unit in which a backlog grows, and the most bytes in one write.
const chunkSize = 256 << 10

type chunk [chunkSize]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// backlog holds the outgoing bytes that the peer has not acknowledged. Its positions count from the
// start of the stream: first <= acked <= sent <= end.
type backlog struct {
	chunks []*chunk
	first  uint64 // position of the first byte of chunks[0]
	acked  uint64
	sent   uint64 // where the next write starts
	end    uint64
}

func (l *backlog) append(b []byte) {
	for len(b) > 0 {
		at := l.end - l.first
		if at == uint64(len(l.chunks))*chunkSize {
			l.chunks = append(l.chunks, chunks.Get().(*chunk))
		}
		n := copy(l.chunks[at/chunkSize][at%chunkSize:], b)
		l.end += uint64(n)
		b = b[n:]
	}
}

func (l *backlog) appendHeader(kind frameKind, lane uint64, size int) {
	var b [headerSize]byte
	l.append(appendHeader(b[:0], kind, lane, size))
}

// take returns the next unsent bytes, if any. They are valid until the next call of trim.
func (l *backlog) take() []byte {
	if l.sent == l.end {
		return nil
	}
	at := l.sent - l.first
	b := l.chunks[at/chunkSize][at%chunkSize:]
	b = b[:min(uint64(len(b)), l.end-l.sent)]
	l.sent += uint64(len(b))
	return b
}

// trim recycles the chunks that are completely acknowledged.
func (l *backlog) trim() {
	n := (l.acked - l.first) / chunkSize
	for _, c := range l.chunks[:n] {
		chunks.Put(c)
	}
	l.chunks = slices.Delete(l.chunks, 0, int(n))
	l.first += n * chunkSize
}
