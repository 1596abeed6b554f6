package amqp091

import "slices"

// Frame types.
const (
	FrameMethod    uint8 = 1
	FrameHeader    uint8 = 2
	FrameBody      uint8 = 3
	FrameHeartbeat uint8 = 8

	frameEnd = 0xCE
)

// Sizes and limits, in bytes.
const (
	FrameOverhead = 8                 // 7-byte frame header plus the end byte
	MinFrameMax   = 4096              // smallest frame_max that can be negotiated
	MaxBodyBytes  = 512 << 20         // largest message body; more is a frame error
	headerBytes   = 7                 // frame header: type, channel and size
	contentBytes  = 2 + 2 + 8         // size of the content header fields that precede the properties
	noLimit       = MaxBodyBytes + 12 // payload limit used when frame_max is 0
)

// ProtocolHeader is the first thing that a client sends. A server sends it in reply to a protocol
// header that it does not support.
var ProtocolHeader = [8]byte{'A', 'M', 'Q', 'P', 0, 0, 9, 1}

// AppendHeartbeat appends a heartbeat frame.
func AppendHeartbeat(dst []byte) []byte {
	return append(dst, FrameHeartbeat, 0, 0, 0, 0, 0, 0, frameEnd)
}

// AppendHeader appends the content header frame of a basic-class message. The caller must append
// the body frames after it.
func AppendHeader(dst []byte, channel uint16, bodySize uint64, properties PropertyBytes) []byte {
	from := len(dst)
	dst = beginFrame(dst, FrameHeader, channel)
	dst = append(dst, 0, ClassBasic, 0, 0)
	dst = be.AppendUint64(dst, bodySize)
	if len(properties) == 0 {
		dst = append(dst, 0, 0)
	}
	return endFrame(append(dst, properties...), from)
}

// AppendContent appends a message's content header frame and body frames. Body frames are at most
// frameMax bytes long (0 means no limit), and an empty body has none.
func AppendContent(dst []byte, channel uint16, properties PropertyBytes, body []byte, frameMax uint32) []byte {
	dst = AppendHeader(dst, channel, uint64(len(body)), properties)
	maxBody := bodyMax(frameMax)
	if len(body) > maxBody { // growing frame by frame would copy the body several times
		dst = slices.Grow(dst, len(body)+(len(body)/maxBody+1)*FrameOverhead)
	}
	for len(body) > 0 {
		n := min(len(body), maxBody)
		from := len(dst)
		dst = endFrame(append(beginFrame(dst, FrameBody, channel), body[:n]...), from)
		body = body[n:]
	}
	return dst
}

// ClassBasic is the only class whose methods have content.
const ClassBasic = 60

// bodyMax returns the number of body bytes that fit in one frame.
func bodyMax(frameMax uint32) int {
	if frameMax == 0 {
		return MaxBodyBytes
	}
	return int(max(frameMax, MinFrameMax)) - FrameOverhead
}

func beginFrame(dst []byte, kind uint8, channel uint16) []byte {
	return append(dst, kind, byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

// endFrame sets the size of the frame that starts at dst[from] and appends the end byte.
func endFrame(dst []byte, from int) []byte {
	be.PutUint32(dst[from+3:], uint32(len(dst)-from-headerBytes))
	return append(dst, frameEnd)
}
