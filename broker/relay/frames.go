package relay

import (
	"encoding/binary"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// An AMQP frame consists of a type (1 byte), a channel (2), a size (4), the payload and an end
// byte.
const (
	frameHeaderSize = 7
	frameOverhead   = frameHeaderSize + 1
)

// frameTracker tracks frame boundaries in a byte stream, so that the relay can insert
// connection.close between two frames.
type frameTracker struct {
	remaining uint64 // bytes left of an oversized frame that is forwarded in pieces
	started   bool   // part or all of a frame has been forwarded
	closed    bool   // the last frame was connection.close or close-ok
}

// advance returns how many leading bytes of b can be forwarded now. An incomplete frame is held
// back until it is complete, unless it is larger than limit bytes; then it is forwarded in pieces.
func (f *frameTracker) advance(b []byte, limit int) (whole int) {
	if f.remaining > 0 {
		n := min(f.remaining, uint64(len(b)))
		f.remaining -= n
		whole = int(n)
	}
	for len(b)-whole >= frameHeaderSize {
		rest := b[whole:]
		total := uint64(binary.BigEndian.Uint32(rest[3:])) + frameOverhead
		f.closed = false
		if total > uint64(limit) {
			f.remaining = total - uint64(len(rest))
			f.started = true
			return len(b)
		}
		if uint64(len(rest)) < total {
			return whole
		}
		f.started = true
		if m := connectionMethod(rest[:total]); m == amqp091.ConnectionCloseID || m == amqp091.ConnectionCloseOkID {
			f.closed = true
		}
		whole += int(total)
	}
	return whole
}

// atBoundary reports whether the forwarded bytes end at a frame boundary.
func (f *frameTracker) atBoundary() bool { return f.remaining == 0 }

// connectionMethod returns the method ID of a method frame on channel 0, and 0 for any other frame.
func connectionMethod(frame []byte) amqp091.MethodID {
	if len(frame) < frameOverhead+4 || frame[0] != amqp091.FrameMethod || frame[1] != 0 || frame[2] != 0 {
		return 0
	}
	return amqp091.MethodID(binary.BigEndian.Uint32(frame[frameHeaderSize:]))
}
