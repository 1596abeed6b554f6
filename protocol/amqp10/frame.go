package amqp10

import (
	"bufio"
	"io"
	"slices"
)

// The protocol headers, and a frame that only keeps a connection alive.
const (
	ProtocolHeader = "AMQP\x00\x01\x00\x00"
	SASLHeader     = "AMQP\x03\x01\x00\x00"
	EmptyFrame     = "\x00\x00\x00\x08\x02\x00\x00\x00"
)

// MinFrameSize is the frame size that every peer must accept.
const MinFrameSize = 512

const (
	headerBytes = 8 // of a protocol header, and of a frame's
	typeOffset  = 5
	saslFrame   = 1
)

// IsHeader reports whether b is a protocol header of AMQP 1.0, with any security layer.
func IsHeader(b []byte) bool {
	return len(b) == headerBytes && string(b[:4]) == ProtocolHeader[:4] && string(b[5:]) == ProtocolHeader[5:]
}

// AppendFrame appends a frame with a performative and its payload.
func AppendFrame[P Composite](b []byte, channel uint16, p P, payload ...[]byte) []byte {
	start := len(b)
	b = Append(append(b, EmptyFrame...), p)
	for _, part := range payload {
		b = append(b, part...)
	}
	return endFrame(b, start, channel)
}

// AppendValueFrame appends a frame with an encoded performative or SASL message.
func AppendValueFrame(b []byte, channel uint16, v Value) []byte {
	start := len(b)
	b = append(append(b, EmptyFrame...), v...)
	if isSASL(v) {
		b[start+typeOffset] = saslFrame
	}
	return endFrame(b, start, channel)
}

func endFrame(b []byte, start int, channel uint16) []byte {
	be.PutUint32(b[start:], uint32(len(b)-start))
	be.PutUint16(b[start+6:], channel)
	return b
}

func isSASL(v Value) bool {
	d := v.Descriptor()
	return d >= TypeSASLMechanisms && d <= TypeSASLOutcome
}

// Frame is a received frame. Its slices are valid until the next read.
type Frame struct {
	Channel uint16
	Body    Value // the performative or SASL message
	Payload []byte
}

// Reader reads protocol headers and frames.
type Reader struct {
	// MaxFrameSize may be changed between reads.
	MaxFrameSize uint32

	in    *bufio.Reader
	large []byte // for frames that exceed the buffer of in
}

// NewReader returns a reader that buffers r.
func NewReader(r io.Reader, maxFrameSize uint32) *Reader {
	return &Reader{MaxFrameSize: maxFrameSize, in: bufio.NewReaderSize(r, 32<<10)}
}

// Header reads a protocol header.
func (r *Reader) Header() (string, error) {
	b, err := r.read(headerBytes)
	return string(b), err
}

// Next reads the next frame that is not empty. A malformed one gives an *Error.
func (r *Reader) Next() (f Frame, err error) {
	for {
		b, err := r.in.Peek(headerBytes)
		if err != nil {
			return f, err
		}
		size, offset, kind := be.Uint32(b), 4*uint32(b[4]), b[typeOffset]
		switch {
		case size > r.MaxFrameSize:
			return f, Errorf(FramingError, "a frame of %d bytes exceeds the maximum of %d", size, r.MaxFrameSize)
		case offset < headerBytes || offset > size || kind > saslFrame:
			return f, Errorf(FramingError, "invalid frame header: size %d, data offset %d, type %d", size, offset, kind)
		}
		if b, err = r.read(int(size)); err != nil {
			return f, err
		}
		if offset == size {
			continue
		}
		f.Channel = be.Uint16(b[6:])
		f.Body, f.Payload, err = Split(b[offset:])
		if err == nil && isSASL(f.Body) != (kind == saslFrame) {
			err = Errorf(FramingError, "a frame of type %d has the descriptor 0x%x", kind, f.Body.Descriptor())
		}
		return f, err
	}
}

func (r *Reader) read(n int) (b []byte, err error) {
	if n > r.in.Size() {
		r.large = slices.Grow(r.large[:0], n)[:n]
		_, err = io.ReadFull(r.in, r.large)
		return r.large, err
	}
	if b, err = r.in.Peek(n); err == nil {
		_, err = r.in.Discard(n)
	}
	return b, err
}
