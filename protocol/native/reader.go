package native

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// ErrFrameTooLarge is wrapped by the error for a frame that exceeds the Reader's maximum.
var ErrFrameTooLarge = errors.New("frame exceeds the negotiated maximum size")

// ChunkBytes is the size of the read buffers (chunks) that a Reader allocates. Its first buffers
// are smaller, so that idle connections use little memory.
const (
	ChunkBytes = 64 << 10
	firstChunk = 8 << 10
)

// minReadSpace is the free space below which a Reader switches to a new read buffer. It keeps the
// old buffer if that holds a large partial frame and still has space for the rest of the frame.
const minReadSpace = 4 << 10

// Reader splits a byte stream into frames. It never overwrites a chunk, so the caller may keep the
// payloads that Next returns. An oversized frame is rejected from its header alone. The buffer for
// a frame larger than a chunk doubles as data arrives, so a false length cannot force a large
// allocation. A Reader is not safe for concurrent use.
type Reader struct {
	r     io.Reader
	max   uint32
	chunk []byte // chunk[from:to] is received but not yet returned
	from  int
	to    int
	err   error // last read error, returned once the buffered data is used up
}

// NewReader returns a Reader that accepts payloads of up to max bytes.
func NewReader(r io.Reader, max uint32) *Reader { return &Reader{r: r, max: max} }

// SetMax sets the maximum payload size, starting with the next frame.
func (r *Reader) SetMax(max uint32) { r.max = max }

// Next blocks until a whole frame has arrived and returns its type and payload. It returns io.EOF
// if the stream ends between frames and io.ErrUnexpectedEOF if it ends inside one. With
// ErrFrameTooLarge it still returns the type, so that the caller can respond.
func (r *Reader) Next() (Type, []byte, error) {
	if err := r.fill(HeaderBytes); err != nil {
		if err == io.EOF && r.to > r.from {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	head := r.chunk[r.from:]
	t, n := Type(binary.BigEndian.Uint32(head)), binary.BigEndian.Uint32(head[4:])
	if n > r.max {
		return t, nil, fmt.Errorf("%w: %s of %d bytes, the maximum is %d", ErrFrameTooLarge, t, n, r.max)
	}
	size := HeaderBytes + int(n)
	if err := r.fill(size); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return t, nil, err
	}
	end := r.from + size
	payload := r.chunk[r.from+HeaderBytes : end : end]
	r.from = end
	return t, payload, nil
}

// Ready reports whether Next will return without reading from the underlying reader.
func (r *Reader) Ready() bool {
	have := r.to - r.from
	if have < HeaderBytes {
		return false
	}
	n := binary.BigEndian.Uint32(r.chunk[r.from+4:])
	return n > r.max || have-HeaderBytes >= int(n)
}

// Partial returns the number of buffered bytes that Next has not returned yet.
func (r *Reader) Partial() int { return r.to - r.from }

// fill reads until at least n bytes are buffered.
func (r *Reader) fill(n int) error {
	for empty := 0; r.to-r.from < n; {
		if r.err != nil {
			return r.err
		}
		r.grow(n)
		got, err := r.r.Read(r.chunk[r.to:])
		r.to += got
		r.err = err
		if got == 0 && err == nil {
			empty++
			if empty == 100 {
				return io.ErrNoProgress
			}
		}
	}
	return nil
}

// grow moves the buffered bytes to a new chunk if there is too little space left to read into; n is
// the number of bytes needed. A chunk exceeds ChunkBytes only up to twice the bytes already
// received.
func (r *Reader) grow(n int) {
	have, free := r.to-r.from, len(r.chunk)-r.to
	if free >= minReadSpace || have > minReadSpace && have+free >= n {
		return
	}
	size := min(max(firstChunk, 2*len(r.chunk)), ChunkBytes)
	fresh := make([]byte, max(size, min(n, 2*have)))
	copy(fresh, r.chunk[r.from:r.to])
	r.chunk, r.from, r.to = fresh, 0, have
}
