package refusal

import (
	"errors"
	"net"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// Native answers the first frame of a native client with NOT_ALLOWED.
func Native(c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	_, payload, err := native.NewReader(c, maxFrameBytes).Next()
	if err != nil && !errors.Is(err, native.ErrFrameTooLarge) {
		return
	}
	head, _ := native.PeekHead(payload)
	_, _ = c.Write(NativeReply(head, reason))
}

// NativeReply encodes the NOT_ALLOWED response to the hello frame with the given head.
func NativeReply(head native.Head, reason string) []byte {
	return native.Append(nil, &native.Reply{Head: head, Of: native.TypeHello, Code: native.NotAllowed,
		Message: "NOT_ALLOWED - " + reason})
}
