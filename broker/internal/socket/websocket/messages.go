package websocket

import (
	"encoding/binary"
	"math"
	"slices"
)

// The first byte of a data frame is one of the kinds or, for a later fragment, 0. The last fragment
// adds finalBit.
const (
	textKind   = 0x1
	binaryKind = 0x2
	finalBit   = 0x80
)

// markBytes is the size of a mark: a message's kind and length.
const markBytes = 5

// Mark makes one message of b[start:] and the more bytes that will follow, by inserting a mark. All
// output of the subprotocol [STOMP] must be marked. Writes may then join or split messages anywhere.
func Mark(b []byte, start, more int, isText bool) []byte {
	mark := [markBytes]byte{binaryKind}
	if isText {
		mark[0] = textKind
	}
	binary.BigEndian.PutUint32(mark[1:], uint32(len(b)-start+more))
	return slices.Insert(b, start, mark[:]...)
}

// framer converts marked output to frames. The library would need a system call for each message, and
// leaves a fragment half written, where no pong may follow.
type framer struct {
	mark []byte // the start of the next one
	kind byte   // of the next frame
	left int    // bytes of the current message
}

// appendFrames appends complete frames for all of marked.
func (f *framer) appendFrames(b, marked []byte) []byte {
	for len(marked) > 0 {
		if f.left == 0 {
			f.mark, marked = append(f.mark, marked[0]), marked[1:]
			if len(f.mark) == markBytes {
				f.kind, f.left, f.mark = f.mark[0], int(binary.BigEndian.Uint32(f.mark[1:])), f.mark[:0]
			}
			continue
		}
		size := min(f.left, len(marked), math.MaxUint16)
		f.left -= size
		if f.left == 0 {
			f.kind |= finalBit
		}
		if size < 126 {
			b = append(b, f.kind, byte(size))
		} else {
			b = binary.BigEndian.AppendUint16(append(b, f.kind, 126), uint16(size))
		}
		b, marked, f.kind = append(b, marked[:size]...), marked[size:], 0
	}
	return b
}
