package frame

import (
	"fmt"
	"io"

	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
)

const (
	idleBytes   = 512 // buffer of a connection that is idle, or has only sent small frames
	bufferBytes = 64 << 10
)

// Reader splits its input into frames.
type Reader struct {
	Max        int // size of a frame
	MaxPublish int // size of a Publish, if that is more

	source     io.Reader
	small      [idleBytes]byte
	buffer     []byte
	start, end int
}

// NewReader returns a reader of frames of up to max bytes.
func NewReader(source io.Reader, max int) *Reader {
	r := &Reader{Max: max, source: source}
	r.buffer = r.small[:]
	return r
}

// Next returns a frame without its size, which is valid until the next call. After an error of the
// source, a later call continues the same frame.
func (r *Reader) Next() ([]byte, error) {
	if err := r.fill(4); err != nil {
		return nil, err
	}
	size := be.Uint32(r.buffer[r.start:])
	limit := max(r.Max, r.MaxPublish)
	if uint64(size) > uint64(r.Max) && uint64(size) <= uint64(limit) {
		if err := r.fill(6); err != nil {
			return nil, err
		}
		if Key(be.Uint16(r.buffer[r.start+4:])) != Publish {
			limit = r.Max
		}
	}
	if uint64(size) > uint64(limit) {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, size, limit)
	}
	if err := r.fill(4 + int(size)); err != nil {
		return nil, err
	}
	b := r.buffer[r.start+4:][:size:size]
	r.start += 4 + int(size)
	return b, nil
}

// Incomplete returns the bytes that have arrived of an incomplete frame, while Next reads.
func (r *Reader) Incomplete() int { return r.end - r.start }

// Release frees the buffer between frames.
func (r *Reader) Release() {
	if r.start == r.end {
		r.replace(r.small[:])
	}
}

// fill reads until n bytes are buffered. The buffer's size follows the bytes that have arrived, and not
// those that a frame announces.
func (r *Reader) fill(n int) error {
	for r.end-r.start < n {
		have := r.end - r.start
		switch size := min(max(bufferBytes, 2*have), max(4+r.Max, n)); {
		case have == len(r.buffer), r.end == idleBytes && len(r.buffer) == idleBytes, len(r.buffer) > 2*size:
			r.replace(bodypool.Get(size)[:size])
		case r.start > 0:
			r.start, r.end = 0, copy(r.buffer, r.buffer[r.start:r.end])
		}
		read, err := r.source.Read(r.buffer[r.end:])
		r.end += read
		if read == 0 && err != nil {
			return err
		}
	}
	return nil
}

func (r *Reader) replace(buffer []byte) {
	old := r.buffer
	r.buffer, r.start, r.end = buffer, 0, copy(buffer, old[r.start:r.end])
	bodypool.Put(old)
}
