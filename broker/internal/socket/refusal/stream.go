package refusal

import (
	"encoding/binary"
	"net"
	"time"
)

// Stream answers the first frame of the stream protocol with a Close.
func Stream(c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	_, _ = c.Read(make([]byte, 4096))
	_, _ = c.Write(StreamClose(reason))
}

// StreamClose encodes a Close with the code for a failed precondition.
func StreamClose(reason string) []byte {
	const head = "\x00\x16\x00\x01\x00\x00\x00\x01\x00\x11" // key, version, correlation ID and code
	b := append(binary.BigEndian.AppendUint32(nil, uint32(len(head)+2+len(reason))), head...)
	return append(binary.BigEndian.AppendUint16(b, uint16(len(reason))), reason...)
}
