package amqp091

import (
	"fmt"
	"io"
	"slices"
	"sync"
)

const (
	smallBuffer = 4 << 10  // size of the buffer used without load
	largeBuffer = 64 << 10 // size of the buffer used under load
	readAhead   = 64 << 10 // bytes first allocated for a payload beyond those received; then it doubles
)

// The buffers are shared by all Readers, so that idle connections hold no large one, and none at
// all after a read has timed out.
var (
	smallBuffers = sync.Pool{New: func() any { return new([smallBuffer]byte) }}
	largeBuffers = sync.Pool{New: func() any { return new([largeBuffer]byte) }}
)

// Frame is a frame header.
type Frame struct {
	Type    uint8
	Channel uint16
	Size    uint32 // payload size in bytes
}

// Reader reads frames from a stream. It returns an *Error for a protocol violation, io.EOF if the
// input ends between frames, io.ErrUnexpectedEOF if it ends inside one, and otherwise the source's
// error. It is not safe for concurrent use.
type Reader struct {
	source io.Reader
	limit  uint32 // maximum payload size

	buffer  []byte // the small or the large buffer; buffer[at:end] is unread
	at, end int
	full    bool               // the last read filled the buffer, so more data is probably waiting
	small   *[smallBuffer]byte // nil until it is needed
	large   *[largeBuffer]byte // nil while the small buffer is in use
	rest    uint32             // unread bytes of the current payload
	open    bool               // the current frame's end byte is still unread
}

// NewReader returns a Reader that accepts frames of up to frameMax bytes; see SetFrameMax.
func NewReader(source io.Reader, frameMax uint32) *Reader {
	r := &Reader{source: source}
	r.SetFrameMax(frameMax)
	return r
}

// SetFrameMax sets the maximum frame size, starting with the next frame. Like RabbitMQ, the Reader
// tolerates 8 extra bytes, so the payload alone may be frameMax bytes long. Zero allows any frame
// up to the maximum message size.
func (r *Reader) SetFrameMax(frameMax uint32) {
	if r.limit = frameMax; frameMax == 0 {
		r.limit = noLimit
	}
}

// Buffered returns the number of bytes received but not yet consumed. If it is 0, Next reads from
// the source and may block.
func (r *Reader) Buffered() int { return r.end - r.at }

// Busy reports whether the Reader is using a large buffer, because the peer sent more than 4 KiB at
// once.
func (r *Reader) Busy() bool { return r.large != nil }

// ReadPreface reads the 8-byte protocol header. It may only be called before the first Next.
func (r *Reader) ReadPreface() (header [8]byte, err error) {
	if err = r.fill(len(header)); err == nil {
		r.at += copy(header[:], r.buffer[r.at:r.end])
	}
	return header, err
}

// Next skips the rest of the current frame and reads the next frame header. Consume the payload
// with Payload, AppendPayload or Skip. Next may be called again after an *Error that is not Fatal.
func (r *Reader) Next() (Frame, error) {
	if r.open {
		if err := r.Skip(); err != nil {
			return Frame{}, err
		}
	}
	if err := r.fill(headerBytes); err != nil {
		return Frame{}, err
	}
	h := r.buffer[r.at : r.at+headerBytes]
	f := Frame{Type: h[0], Channel: be.Uint16(h[1:]), Size: be.Uint32(h[3:])}
	r.at += headerBytes
	if f.Size > r.limit {
		return f, fatal("frame of type %d has a payload of %d bytes, larger than the %d allowed", f.Type, f.Size, r.limit-FrameOverhead)
	}
	r.open, r.rest = true, f.Size
	return f, f.check()
}

// check rejects unknown frame types, frames on the wrong channel for their type, and heartbeats
// with a payload.
func (f Frame) check() error {
	switch f.Type {
	case FrameMethod:
	case FrameHeader, FrameBody:
		if f.Channel == 0 {
			return Errorf(UnexpectedFrame, 0, "content frame on channel 0")
		}
	case FrameHeartbeat:
		if f.Channel != 0 {
			return Errorf(UnexpectedFrame, 0, "heartbeat frame on channel %d", f.Channel)
		}
		if f.Size != 0 {
			return Errorf(FrameError, 0, "heartbeat frame with a payload of %d bytes", f.Size)
		}
	default:
		return Errorf(FrameError, 0, "unknown frame type %d", f.Type)
	}
	return nil
}

// Payload consumes and returns the current frame's payload. The slice is valid only until the next
// call on the Reader, because its buffer may then pass to another Reader.
func (r *Reader) Payload() ([]byte, error) {
	n := int(r.rest)
	if n < max(smallBuffer, r.Buffered()) {
		if err := r.fill(n + 1); err != nil {
			return nil, err
		}
		payload := r.buffer[r.at : r.at+n : r.at+n]
		r.at += n
		return payload, r.finish()
	}
	return r.AppendPayload(nil)
}

// AppendPayload consumes the current frame's payload and appends it to dst. Bytes that are not yet
// buffered are read directly into dst, which grows as they arrive and not by the declared size.
func (r *Reader) AppendPayload(dst []byte) ([]byte, error) {
	n := min(r.Buffered(), int(r.rest))
	dst = slices.Grow(dst, min(int(r.rest), n+readAhead))
	dst = append(dst, r.buffer[r.at:r.at+n]...)
	r.at += n
	r.rest -= uint32(n)
	for r.rest > 0 {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, min(int(r.rest), max(len(dst), readAhead)))
		}
		n, err := r.read(dst[len(dst):min(cap(dst), len(dst)+int(r.rest))])
		if err != nil {
			return dst, err
		}
		dst = dst[:len(dst)+n]
		r.rest -= uint32(n)
	}
	return dst, r.finish()
}

// Skip discards the current frame's payload.
func (r *Reader) Skip() error {
	for r.rest > 0 {
		if r.Buffered() == 0 {
			if err := r.fill(1); err != nil {
				return err
			}
		}
		n := min(r.Buffered(), int(r.rest))
		r.at += n
		r.rest -= uint32(n)
	}
	return r.finish()
}

// finish consumes and verifies the frame's end byte.
func (r *Reader) finish() error {
	r.rest = 0
	if err := r.fill(1); err != nil {
		return err
	}
	last := r.buffer[r.at]
	r.at++
	r.open = false
	if last != frameEnd {
		return fatal("invalid frame end byte 0x%02x, expected 0xce", last)
	}
	return nil
}

// fill blocks until n bytes are buffered. n must not exceed smallBuffer unless that many bytes are
// buffered already.
func (r *Reader) fill(n int) error {
	if r.Buffered() >= n {
		return nil
	}
	if r.Buffered() == 0 {
		r.resizeBuffer()
		r.at, r.end = 0, 0
	} else if r.at+n > len(r.buffer) {
		r.at, r.end = 0, copy(r.buffer, r.buffer[r.at:r.end])
	}
	for r.Buffered() < n {
		got, err := r.read(r.buffer[r.end:])
		if err != nil {
			if err != io.EOF && r.Buffered() == 0 && !r.open { // the connection may be idle
				r.releaseBuffers()
			}
			return err
		}
		r.end += got
		r.full = r.end == len(r.buffer)
	}
	return nil
}

// resizeBuffer switches between the small and a large buffer, depending on whether the last read
// filled the buffer. The buffer must be empty.
func (r *Reader) resizeBuffer() {
	switch {
	case r.full && r.large == nil:
		r.large = largeBuffers.Get().(*[largeBuffer]byte)
		r.buffer = r.large[:]
	case !r.full:
		if r.large != nil {
			largeBuffers.Put(r.large)
		}
		if r.small == nil {
			r.small = smallBuffers.Get().(*[smallBuffer]byte)
		}
		r.large, r.buffer = nil, r.small[:]
	}
}

// releaseBuffers returns the buffers, which must be empty, to their pools.
func (r *Reader) releaseBuffers() {
	if r.small != nil {
		smallBuffers.Put(r.small)
	}
	if r.large != nil {
		largeBuffers.Put(r.large)
	}
	r.small, r.large, r.buffer, r.full = nil, nil, nil, false
}

// read reads at least one byte from the source or returns an error.
func (r *Reader) read(into []byte) (int, error) {
	for range 100 {
		n, err := r.source.Read(into)
		if n > 0 {
			return n, nil
		}
		if err == io.EOF && (r.open || r.Buffered() > 0) {
			return 0, io.ErrUnexpectedEOF
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, io.ErrNoProgress
}

func fatal(format string, args ...any) *Error {
	return &Error{Code: FrameError, Text: fmt.Sprintf(format, args...), Fatal: true}
}
